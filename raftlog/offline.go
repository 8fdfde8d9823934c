package raftlog

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"goosefs/internal/host"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// Identity says whose a journal is.
type Identity struct {
	ClusterID uint64
	ID        uint64
	Members   []Member // everybody who ever was a member, as far as the heads of the journal's files tell
	Recovery  Recovery
}

// Inspect reads whose journal a folder holds, without opening it; ok is false if it holds none.
func Inspect(dir string) (id Identity, ok bool, err error) {
	found, err := journals(dir)
	if err != nil || len(found) == 0 {
		return id, false, err
	}
	path := filepath.Join(dir, journalName(found[0]))
	segments, err := host.FindIn(path, "*.wal")
	if err != nil {
		return id, false, fault("read journal", path, err)
	}
	if len(segments) == 0 {
		return id, false, damaged(path, 0, "the journal has no segments. "+wayOut)
	}
	text, err := headOf(segments[0])
	if err != nil {
		return id, false, err
	}
	h, err := parseHeader(path, text)
	return Identity{h.Cluster, h.Member, h.Members, h.Recovery}, err == nil, err
}

// headOf reads the metadata at the head of a segment: its second record.
func headOf(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	decoder := wal.NewDecoder(fileutil.NewFileReader(f))
	for range 2 {
		var rec walpb.Record
		at := decoder.LastOffset()
		if err := decoder.Decode(&rec); err != nil {
			return nil, damaged(path, at, err.Error()+". "+wayOut)
		}
		switch rec.GetType() {
		case wal.CrcType:
			decoder.UpdateCRC(rec.GetCrc())
		case wal.MetadataType:
			return rec.GetData(), nil
		}
	}
	return nil, refuse(path, syscall.EIO, "a segment has no header. %s", wayOut)
}

// Check returns the present members of a journal, and the error of [Open] for a member at an address that is not the journal's. It changes
// nothing: a member may be at work there.
func Check(dir, address string) (members []Member, err error) {
	s, err := surveyFolder(dir, false)
	if s == nil && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	h, err := parseHeader(s.path, s.header)
	if err != nil {
		return nil, err
	}
	r := &recovered{journal: &journal{dir: dir, path: s.path, head: h}, mark: s.mark, entries: s.entries, applied: s.last().Index}
	err = r.remember(address)
	return r.membership.present(), err
}

// JournalEntry is a command as a journal has it.
type JournalEntry struct {
	Index, Term uint64
	Command     []byte
}

// ReadJournal visits the commands in a journal folder in the order of the log, and opens nothing for writing: a member may be at
// work there. It leaves out commands that a later leader has replaced. Of a damaged journal it visits those before the damage,
// which it then returns.
func ReadJournal(dir string, visit func(JournalEntry) error) error {
	s, damage := surveyFolder(dir, true)
	if s == nil {
		return damage
	}
	for _, e := range append(s.earlier, s.entries...) {
		if _, _, command, ok := decodeEntry(e.GetData()); ok && e.GetType() == raftpb.EntryNormal {
			if err := visit(JournalEntry{e.GetIndex(), e.GetTerm(), command}); err != nil {
				return err
			}
		}
	}
	return damage
}

// Position is that of an entry in the log.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Compare orders the ends of two journals of one epoch as an election does. A journal that ends no earlier than another one has every
// committed entry of it.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index))
}

// Recovery describes the last [Force] of a cluster. It is zero if there was none.
type Recovery struct {
	Epoch  uint64   `json:"epoch"`
	Before uint64   `json:"before"` // the epoch that it ended
	Last   Position `json:"last"`   // the end of the survivor's journal
}

// Forced is what [Force] makes of a member.
type Forced struct {
	Epoch  uint64 // higher than that of the journal
	Member Member // with an id that was never used, so that messages for the old member are refused

	// Salvage accepts a damaged journal, and the loss of what cannot be read. It is refused unless the member is the only voter.
	Salvage bool

	// Amend changes the state machine after it has applied the whole journal. It is called again after a crash. Nil changes nothing.
	Amend func() error
}

// termGap is how far the term jumps: the lost members may have held elections that the survivor never heard of.
const termGap = 1 << 20

// Force makes the closed journal in cfg.Dir that of a cluster with one member, like etcd's force-new-cluster. All old members count as
// removed. Every entry of the journal is applied, also those not known to be committed: the leader may have acknowledged them. Entries
// that only the other members had are lost.
//
// Of cfg it needs Dir and StateMachine. After a crash it must be called again, with the same epoch, before [Open]. It does nothing if the
// journal has that epoch already.
func Force(cfg Config, f Forced) (err error) {
	cfg = cfg.withDefaults()
	lock, err := lockDir(cfg.Dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	zl := zapLogger(cfg.Log)
	if err := settle(cfg, zl); err != nil { // it may finish a Force
		return err
	}
	old, found, err := Inspect(cfg.Dir)
	switch {
	case err != nil:
		return err
	case !found:
		return refuse(cfg.Dir, syscall.ENOENT, "there is no journal to recover from")
	case f.Epoch == 0 || f.Epoch < old.Recovery.Epoch:
		return invalid(cfg.Dir, "epoch %d is not later than the journal's, %d", f.Epoch, old.Recovery.Epoch)
	case f.Epoch == old.Recovery.Epoch:
		return nil
	}
	cfg.ClusterID, cfg.ID = old.ClusterID, old.ID
	var r *recovered
	if f.Salvage {
		r, err = salvage(cfg, old, f.Epoch)
	} else if r, err = recoverJournal(cfg, zl); err == nil {
		err = r.journal.release()
	}
	if err != nil {
		return err
	}
	return r.force(cfg, zl, f)
}

// force replaces the journal as the installation of an image does: the new one counts once the state machine has reached its mark.
func (r *recovered) force(cfg Config, zl *zap.Logger, f Forced) error {
	members, cmds, err := r.unapplied()
	if err != nil {
		return err
	}
	if len(members.voters) == 0 {
		return refuse(cfg.Dir, syscall.ENODATA, "this member has not received the log yet")
	}
	if _, used := members.member(f.Member.ID); used || f.Member.ID == 0 {
		return invalid(cfg.Dir, "member id %x is 0 or was in use", f.Member.ID)
	}
	last := endOf(r.mark, r.entries)
	if last.Index > r.applied {
		cfg.StateMachine.Apply(last.Index, cmds)
	}
	if err := makeDurable(cfg); err != nil {
		return err
	}
	if f.Amend != nil {
		if err := f.Amend(); err != nil {
			return err
		}
	}
	cfg.hooks.at("amended")
	alone := membership{book: members.book}.with(memberChange{addVoter, f.Member})
	index, term := last.Index+1, r.state.GetTerm()+termGap
	h := header{cfg.ClusterID, f.Member.ID, alone.book, Recovery{f.Epoch, r.journal.head.Recovery.Epoch, last}}
	state := &raftpb.HardState{Term: &term, Vote: new(uint64(0)), Commit: &index}
	if err := createJournal(zl, filepath.Join(cfg.Dir, nextName), h.encode(), state, &walpb.Snapshot{Index: &index, Term: &term, ConfState: alone.conf()}); err != nil {
		return err
	}
	cfg.hooks.at("forced journal created")
	cfg.StateMachine.Apply(index, nil)
	if err := makeDurable(cfg); err != nil {
		return err
	}
	if applied := cfg.StateMachine.Applied(); applied != index {
		return fault("recover", cfg.Dir, because(syscall.EIO, "the state machine has saved entry %d, not %d", applied, index))
	}
	cfg.hooks.at("forced state saved")
	if _, err := promote(cfg.Dir, nextName, index); err != nil {
		return err
	}
	cfg.hooks.at("forced journal promoted")
	cfg.Log.Warn("recovered the log from this member alone; the old members are fenced", "old", describe(members), "last", last.Index, "epoch", f.Epoch)
	return os.RemoveAll(r.journal.path)
}

// unapplied returns the members as of the journal's end, and the commands that the state machine lacks.
func (r *recovered) unapplied() (members membership, cmds [][]byte, err error) {
	members = r.membership
	for _, e := range r.entries {
		switch {
		case e.GetIndex() <= r.applied:
		case e.GetType() != raftpb.EntryNormal:
			_, c, _ := decodeChange(e) // remember has checked it
			members = members.with(c)
		case len(e.GetData()) > 0:
			_, _, cmd, ok := decodeEntry(e.GetData())
			if !ok {
				return members, nil, notUnderstood(r.journal.path, e.GetIndex())
			}
			cmds = append(cmds, cmd)
		}
	}
	return members, cmds, nil
}

func makeDurable(cfg Config) error {
	if c, ok := cfg.StateMachine.(Checkpointer); ok {
		return c.Checkpoint()
	}
	return nil
}

func endOf(mark *walpb.Snapshot, entries []*raftpb.Entry) Position {
	if len(entries) == 0 {
		return Position{mark.GetTerm(), mark.GetIndex()}
	}
	e := entries[len(entries)-1]
	return Position{e.GetTerm(), e.GetIndex()}
}

// End reads where the closed journal in a folder ends. It changes nothing.
func End(dir string) (Position, error) {
	s, err := surveyFolder(dir, false)
	if err != nil {
		return Position{}, err
	}
	return s.last(), nil
}
