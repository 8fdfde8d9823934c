package raftlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"goosefs/internal/host"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// recovered is what a member knows when it starts.
type recovered struct {
	journal *journal
	state   *raftpb.HardState
	mark    *walpb.Snapshot // the journal begins behind it
	entries []*raftpb.Entry
	applied uint64 // by the state machine, durably

	memberships []since    // at the mark, and after each change up to applied
	membership  membership // the last of them
}

// The place every member of a new cluster starts from. Entries begin behind it, so that the members, which
// raft keeps with snapshots, need no entry of their own.
const (
	genesisIndex = 1
	genesisTerm  = 1
)

// recoverJournal brings the folder into order after whatever happened, and reads it. The folder is locked.
func recoverJournal(cfg Config, zl *zap.Logger) (*recovered, error) {
	if err := makeRoom(cfg); err != nil {
		return nil, err
	}
	if err := settle(cfg, zl); err != nil {
		return nil, err
	}
	found, err := journals(cfg.Dir)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		if found, err = bootstrap(cfg, zl); err != nil {
			return nil, err
		}
	}
	for _, index := range found[1:] { // replaced, and not yet deleted
		if err := os.RemoveAll(filepath.Join(cfg.Dir, journalName(index))); err != nil {
			return nil, err
		}
	}
	path := filepath.Join(cfg.Dir, journalName(found[0]))
	s, err := surveyJournal(path, false)
	if err != nil {
		return nil, err
	}
	if err := checkHeader(cfg, path, s.header); err != nil {
		return nil, err
	}
	if err := cut(cfg, s); err != nil {
		return nil, err
	}
	j, err := openJournal(zl, s, cfg.hooks)
	if err != nil {
		return nil, err
	}
	r := &recovered{journal: j, state: s.state, mark: s.mark, entries: s.entries, applied: cfg.StateMachine.Applied()}
	err = r.reconcile()
	if err == nil {
		err = r.remember(cfg.Address)
	}
	if err != nil {
		return nil, errors.Join(err, j.release())
	}
	return r, nil
}

// remember finds out who the members are as of applied: what the mark says, and the changes behind it.
func (r *recovered) remember(address string) error {
	book, err := readBook(r.journal.path, r.journal.head)
	if err != nil {
		return err
	}
	m := membershipOf(r.mark.GetConfState(), joined(r.journal.head.Members, book))
	if id := m.unknown(); id != 0 {
		return refuse(r.journal.path, syscall.EIO, "the address of member %x is unknown. %s", id, wayOut)
	}
	r.memberships, r.membership = []since{{r.mark.GetIndex(), m}}, m
	for _, e := range r.entries {
		if e.GetType() == raftpb.EntryNormal {
			continue
		}
		_, c, ok := decodeChange(e)
		if !ok {
			return notUnderstood(r.journal.path, e.GetIndex())
		}
		m = m.with(c)
		if e.GetIndex() <= r.applied {
			r.memberships, r.membership = append(r.memberships, since{e.GetIndex(), m}), m
		}
	}
	self, known := m.member(r.journal.head.Member)
	if known && len(m.voters) > 1 && address != "" && address != self.Address {
		return refuse(r.journal.dir, syscall.EINVAL, "it belongs to the member at %s, and this one is at %s: it is a copy, or this master has moved. %s", self.Address, address, wayOut)
	}
	return nil
}

// settle finishes or undoes what a crash left: images half received, and the journal that was to begin at an
// image. If the state machine has that image, the journal takes its place; otherwise nothing happened.
func settle(cfg Config, zl *zap.Logger) error {
	leftovers, err := host.FindIn(cfg.Dir, imagePattern)
	if err != nil {
		return fault("open journal", cfg.Dir, err)
	}
	for _, path := range append(leftovers, filepath.Join(cfg.Dir, nextName+".tmp"), filepath.Join(cfg.Dir, bookName+".tmp")) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	if err := removeRewritten(cfg.Dir); err != nil {
		return err
	}
	next := filepath.Join(cfg.Dir, nextName)
	if _, err := os.Stat(next); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if s, err := surveyJournal(next, false); err == nil && s.mark.GetIndex() == cfg.StateMachine.Applied() {
		zl.Warn("finishing the installation of an image", zap.Uint64("index", s.mark.GetIndex()))
		_, err := promote(cfg.Dir, nextName, s.mark.GetIndex())
		return err
	}
	return os.RemoveAll(next)
}

// bootstrap makes the journal of a new cluster's member, whole or not at all.
func bootstrap(cfg Config, zl *zap.Logger) ([]uint64, error) {
	if err := cfg.validateMembers(); err != nil {
		return nil, err
	}
	begin, applied := uint64(genesisIndex), cfg.StateMachine.Applied()
	switch {
	case applied == 0:
	case cfg.Restored && !cfg.Join:
		begin = max(begin, applied)
	default:
		return nil, refuse(cfg.Dir, syscall.ENOENT, "the journal is missing, but the state machine has applied %d entries. %s", applied, wayOut)
	}
	h := header{cfg.ClusterID, cfg.ID, cfg.Members, cfg.Recovery}
	state := &raftpb.HardState{Term: new(uint64(genesisTerm)), Vote: new(uint64(0)), Commit: new(begin)}
	mark := &walpb.Snapshot{Index: new(begin), Term: new(uint64(genesisTerm)), ConfState: founded(cfg.Members).conf()}
	if cfg.Join {
		// It does not know the first members, so it must not go on from the others' beginning. No entry has this
		// term, so it will be sent an image.
		mark.Term = new(uint64(0))
	}
	if err := createJournal(zl, filepath.Join(cfg.Dir, nextName), h.encode(), state, mark); err != nil {
		return nil, err
	}
	cfg.hooks.at("journal created")
	_, err := promote(cfg.Dir, nextName, begin)
	return []uint64{begin}, err
}

func parseHeader(path string, encoded []byte) (header, error) {
	var h header
	if err := json.Unmarshal(encoded, &h); err != nil {
		return h, refuse(path, syscall.EIO, "cannot read its segment header: %v. %s", err, wayOut)
	}
	return h, nil
}

// checkHeader refuses the journal of somebody else.
func checkHeader(cfg Config, path string, encoded []byte) error {
	switch h, err := parseHeader(path, encoded); {
	case err != nil:
		return err
	case h.Cluster != cfg.ClusterID:
		return refuse(cfg.Dir, syscall.EINVAL, "it belongs to cluster %d, not to cluster %d", h.Cluster, cfg.ClusterID)
	case h.Member != cfg.ID:
		return refuse(cfg.Dir, syscall.EINVAL, "it belongs to member %d, not to member %d", h.Member, cfg.ID)
	}
	return nil
}

// cut removes a torn write. etcd's wal.Repair would neither see one that begins with a gap nor say how much it
// cut.
func cut(cfg Config, s *survey) error {
	if s.torn == 0 {
		return nil
	}
	cfg.Log.Warn("the journal ends in an incomplete write; removed it", "file", s.end.path, "offset", s.end.at, "bytes", s.torn)
	f, err := os.OpenFile(s.end.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = f.Truncate(s.end.at)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// reconcile compares the journal with the state machine.
//
// The state machine may be ahead of the journal's commit index, which is not synced by itself. What it has
// applied was committed, and was in this journal before, so the commit index follows it. But it cannot
// be ahead of the journal's end, nor behind its beginning: then one of the two has lost something.
func (r *recovered) reconcile() error {
	first, last := r.mark.GetIndex(), r.mark.GetIndex()+uint64(len(r.entries))
	switch {
	case r.applied == 0 && first == genesisIndex:
		r.applied = genesisIndex // the empty state
	case r.applied < first:
		return refuse(r.journal.path, syscall.EIO, "it begins behind entry %d, but the state machine has only %d: the state machine's folder is old or was lost. %s", first, r.applied, wayOut)
	case r.applied > last:
		return refuse(r.journal.path, syscall.EIO, "it ends at entry %d, but the state machine has %d: the journal has lost its end. %s", last, r.applied, wayOut)
	}
	if r.state.GetCommit() > last {
		return refuse(r.journal.path, syscall.EIO, "it ends at entry %d, but %d were committed: the journal has lost its end. %s", last, r.state.GetCommit(), wayOut)
	}
	if r.state.GetCommit() < r.applied {
		r.state = &raftpb.HardState{Term: r.state.Term, Vote: r.state.Vote, Commit: new(r.applied)}
	}
	return nil
}

// storage gives raft what was recovered.
func (r *recovered) storage() (*raft.MemoryStorage, error) {
	storage := raft.NewMemoryStorage()
	// raft reads from it who the members are as of applied; the next mark puts things right.
	metadata := &raftpb.SnapshotMetadata{Index: r.mark.Index, Term: r.mark.Term, ConfState: r.membership.conf()}
	if err := storage.ApplySnapshot(&raftpb.Snapshot{Metadata: metadata}); err != nil {
		return nil, err
	}
	if err := storage.SetHardState(r.state); err != nil {
		return nil, err
	}
	return storage, storage.Append(r.entries)
}

// readdressed returns what to tell a person if the configuration names other addresses than the journal, which
// is the one that counts.
func readdressed(configured, kept []Member) string {
	var changes []string
	for _, c := range configured {
		for _, k := range kept {
			if c.ID == k.ID && c.Address != k.Address {
				changes = append(changes, k.Address+" (configured: "+c.Address+")")
			}
		}
	}
	return strings.Join(changes, ", ")
}

// remains is what can still be read of a damaged journal, for [Force]. A member that is alone has nobody to copy the log from.
//
// Each record's checksum continues that of the record before it, so records behind the damage can be verified too. Damage to entries that
// the state machine has costs nothing. Otherwise the log ends at the first entry that is missing, as later commands may depend on it.
type remains struct {
	survey             // its mark is where the state machine is
	members membership // as of the last mark and change that are intact
}

// salvage reads the remains of the journal in cfg.Dir, and keeps its segments in a folder beside it.
func salvage(cfg Config, id Identity, epoch uint64) (*recovered, error) {
	found, err := journals(cfg.Dir)
	if err != nil {
		return nil, err
	}
	j := &journal{dir: cfg.Dir, path: filepath.Join(cfg.Dir, journalName(found[0])), head: header{id.ClusterID, id.ID, id.Members, id.Recovery}}
	segments, err := host.FindIn(j.path, "*.wal")
	if err != nil {
		return nil, err
	}
	applied := max(genesisIndex, cfg.StateMachine.Applied())
	book, _ := readBook(j.path, j.head) // if it is damaged, only addresses of removed members are lost
	m := remains{survey{mark: &walpb.Snapshot{Index: &applied}}, membership{voters: []uint64{id.ID}, book: joined(id.Members, book)}}
	m.reach(readSynced(j.path).Last)
	for _, path := range segments {
		if err := readWhole(path, func(_ *os.File, whole []byte) error { m.gather(whole); return nil }); err != nil {
			return nil, err
		}
	}
	if len(m.members.voters) > 1 {
		return nil, invalid(cfg.Dir, "this member is not alone, so the others have its log. %s", wayOut)
	}
	kept := filepath.Join(cfg.Dir, fmt.Sprint("damaged-", epoch))
	if err := keep(segments, filepath.Join(kept, filepath.Base(j.path))); err != nil {
		return nil, err
	}
	if last := m.last().Index; last < m.highest.Index {
		cfg.Log.Error("changes are lost with the damaged journal", "first", last+1, "last", m.highest.Index, "kept", kept)
	} else {
		cfg.Log.Warn("found no change that is lost with the damaged journal", "last", last, "kept", kept)
	}
	return &recovered{journal: j, state: &raftpb.HardState{Term: &m.highest.Term}, mark: m.mark, entries: m.entries, applied: applied, membership: m.members}, nil
}

// gather takes in the records of a segment whose checksums are right.
func (m *remains) gather(segment []byte) {
	var sum uint32
	for len(segment) >= frameBytes {
		size := frameBytes
		var rec walpb.Record
		if length, body := frame(segment); length > 0 && align(length) <= len(body) && strictly(body[:length], &rec) {
			if rec.GetType() != wal.CrcType && rec.GetCrc() == crc32.Update(sum, castagnoli(), rec.GetData()) {
				m.take(&rec)
			}
			sum, size = rec.GetCrc(), size+align(length)
		}
		segment = segment[size:]
	}
}

func (m *remains) take(rec *walpb.Record) {
	var e raftpb.Entry
	var mark walpb.Snapshot
	switch {
	case rec.GetType() == wal.SnapshotType && strictly(rec.GetData(), &mark) && mark.GetIndex() > 0:
		m.members = membershipOf(mark.GetConfState(), m.members.book)
	case rec.GetType() == wal.EntryType && strictly(rec.GetData(), &e) && (e.GetType() == raftpb.EntryNormal || understood(&e)):
		m.reach(Position{e.GetTerm(), e.GetIndex()})
		m.entries = m.entries[:m.countBelow(e.GetIndex())]
		if e.GetIndex() == m.last().Index+1 && len(m.members.voters) == 1 { // among several voters, a damaged entry may have replaced it
			m.entries = append(m.entries, &e)
		}
		if _, c, ok := decodeChange(&e); ok {
			m.members = m.members.with(c)
		}
	}
}

// keep gives files a second name in the folder to.
func keep(paths []string, to string) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, path := range paths {
		if err := os.Link(path, filepath.Join(to, filepath.Base(path))); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return errors.Join(syncDir(to), syncDir(filepath.Dir(to)))
}

// readWhole calls do with a file and its bytes, which are gone when it returns. A segment is 64 MiB from its first byte on: on the heap it
// would stay for as long as an idle process collects no garbage.
func readWhole(path string, do func(*os.File, []byte) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() == 0 {
		return do(f, nil)
	}
	whole, err := unix.Mmap(-1, 0, int(info.Size()), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return &os.PathError{Op: "read journal", Path: f.Name(), Err: err}
	}
	defer unix.Munmap(whole)
	n, err := io.ReadFull(io.NewSectionReader(f, 0, info.Size()), whole)
	if err != nil && err != io.ErrUnexpectedEOF && err != io.EOF {
		return err
	}
	return do(f, whole[:n])
}
