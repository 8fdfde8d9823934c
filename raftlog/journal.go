package raftlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"goosefs/internal/host"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// header is written, as JSON, at the head of every segment.
type header struct {
	Cluster uint64   `json:"cluster"`
	Member  uint64   `json:"member"`
	Members []Member `json:"members"` // the book of members as of the journal's beginning

	Recovery Recovery `json:"recovery,omitzero"`
}

func (h header) encode() []byte {
	b, err := json.Marshal(h)
	if err != nil {
		panic(err) // numbers and strings only
	}
	return b
}

// journal is the member's log on disk: the WAL in one folder log-INDEX. Its methods are called from the
// journal goroutine, and from Open before that runs. After an error it must not be used again, but see [journal.resume].
type journal struct {
	dir   string // Config.Dir
	path  string // dir/log-INDEX
	wal   *wal.WAL
	head  header
	saved *raftpb.HardState // the last that was written
	last  Position          // of the log
	note  *os.File          // see [synced]; nil if there was no space for it
	log   *zap.Logger
	hooks hooks
}

// Names in Config.Dir.
const (
	lockName      = "LOCK"
	ballastName   = "BALLAST"     // see space.go
	bookName      = "MEMBERS"     // see [writtenBook]
	journalPrefix = "log-"        // a journal, then its first index in hex
	nextName      = "next"        // a journal that becomes log-INDEX once its image is restored
	rewrittenName = "rewritten"   // a journal that becomes log-INDEX once it is whole
	imagePattern  = "image-*.tmp" // an image being received
)

func journalName(index uint64) string { return fmt.Sprintf("%s%016x", journalPrefix, index) }

// createJournal makes a complete journal in the folder path: it holds the hard state, one mark and the entries behind it, and is
// on disk when createJournal returns. A leftover there is replaced.
func createJournal(zl *zap.Logger, path string, h []byte, state *raftpb.HardState, mark *walpb.Snapshot, entries ...*raftpb.Entry) error {
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	w, err := wal.Create(zl, path, h)
	if err != nil {
		return fault("create journal", path, err)
	}
	err = w.Save(state, nil)
	if err == nil {
		err = w.SaveSnapshot(mark)
	}
	if err == nil && len(entries) > 0 {
		err = w.Save(state, entries)
	}
	if err = errors.Join(err, w.Close()); err != nil {
		return fault("create journal", path, err)
	}
	return syncDir(filepath.Dir(path))
}

// openJournal opens the journal in the folder path, so that writing continues the log that was read from it.
func openJournal(zl *zap.Logger, s *survey, hooks hooks) (*journal, error) {
	head, err := parseHeader(s.path, s.header)
	if err != nil {
		return nil, err
	}
	j := &journal{dir: filepath.Dir(s.path), path: s.path, head: head, saved: s.state, last: s.last(), log: zl, hooks: hooks}
	return j, j.open(s.mark)
}

// open opens the files, at a mark that they hold.
func (j *journal) open(mark *walpb.Snapshot) error {
	w, err := wal.Open(j.log, j.path, mark)
	if err != nil {
		return fault("open journal", j.path, err)
	}
	if _, _, _, err = w.ReadAll(); err == nil { // only to find the end, see [survey]
		err = w.Sync() // a process that was killed may have left its last batch in the page cache
	}
	if err != nil {
		return errors.Join(fault("open journal", j.path, err), w.Close())
	}
	j.wal = w
	j.note, _ = os.OpenFile(filepath.Join(j.path, syncedName), os.O_WRONLY|os.O_CREATE, 0o600)
	j.noteSynced()
	return nil
}

// release closes the files.
func (j *journal) release() error {
	j.note.Close()
	if err := j.wal.Close(); err != nil {
		return fault("close journal", j.path, err)
	}
	return nil
}

// save writes entries and the hard state, with one fdatasync.
func (j *journal) save(state *raftpb.HardState, entries []*raftpb.Entry) error {
	if j.hooks.save != nil {
		if err := j.hooks.save(len(entries)); err != nil {
			return fault("write journal", j.path, err)
		}
	}
	if err := j.hooks.around(func() error { return j.wal.Save(state, entries) }); err != nil {
		return fault("write journal", j.path, err)
	}
	j.saved = state
	if len(entries) > 0 {
		j.last = endOf(nil, entries)
	}
	j.noteSynced()
	return nil
}

// mark writes that the state machine has everything up to the mark on its own disk: reading will begin
// there. The hard state goes with it, because a mark beyond the commit index is not believed.
func (j *journal) mark(state *raftpb.HardState, mark *walpb.Snapshot) error {
	if err := j.save(state, nil); err != nil {
		return err
	}
	if err := j.hooks.around(func() error { return j.wal.SaveSnapshot(mark) }); err != nil {
		return fault("write journal", j.path, err)
	}
	return nil
}

// reopen closes the journal and opens it again, at a mark that it holds.
func (j *journal) reopen(mark *walpb.Snapshot) error {
	if err := j.release(); err != nil {
		return err
	}
	return j.open(mark)
}

// drop deletes the segments that reading from a mark at index does not need.
func (j *journal) drop(index uint64) error {
	if err := j.wal.ReleaseLockTo(index); err != nil {
		return fault("truncate journal", j.path, err)
	}
	paths, err := host.FindIn(j.path, "*.wal")
	if err != nil {
		return fault("truncate journal", j.path, err)
	}
	dropped := droppable(paths, index)
	for _, path := range dropped { // oldest first: what is left after a crash has no gap
		if err := os.Remove(path); err != nil {
			return err
		}
		j.hooks.at("segment deleted")
	}
	if len(dropped) == 0 {
		return nil
	}
	return syncDir(j.path)
}

// droppable returns the oldest of the segments, named by number and first index: those whose successor
// already begins before index.
func droppable(paths []string, index uint64) []string {
	for i := range paths {
		if i+1 == len(paths) {
			return paths[:i]
		}
		var number, first uint64
		_, err := fmt.Sscanf(filepath.Base(paths[i+1]), "%016x-%016x.wal", &number, &first)
		if err != nil || first >= index {
			return paths[:i]
		}
	}
	return nil
}

// replace puts the journal dir/name, which begins at index, in the place of this one. Everything in this
// one is forgotten, also what lies beyond index.
func (j *journal) replace(name string, index uint64) error {
	path, err := promote(j.dir, name, index)
	if err != nil {
		return err
	}
	j.hooks.at("journal replaced")
	s, err := surveyJournal(path, false)
	if err != nil {
		return err
	}
	next, err := openJournal(j.log, s, j.hooks)
	if err != nil {
		return err
	}
	old := *j
	*j = *next
	if err := old.release(); err != nil {
		return err
	}
	return os.RemoveAll(old.path)
}

// promote renames dir/name to its final name, the moment from which it counts.
func promote(dir, name string, index uint64) (string, error) {
	path := filepath.Join(dir, journalName(index))
	if err := os.Rename(filepath.Join(dir, name), path); err != nil {
		return "", err
	}
	return path, syncDir(dir)
}

// close ends a journal that has not failed. Writing the hard state once more keeps the latest commit index,
// so that the next start replays without waiting for a leader.
func (j *journal) close(state *raftpb.HardState) error {
	err := j.wal.Save(state, nil)
	return errors.Join(err, j.release())
}

// journals returns the first indexes of the journals in dir, highest first.
func journals(dir string) ([]uint64, error) {
	paths, err := host.FindIn(dir, journalPrefix+"*")
	if err != nil {
		return nil, fault("open journal", dir, err)
	}
	var found []uint64
	for _, path := range paths {
		var index uint64
		if n, _ := fmt.Sscanf(filepath.Base(path), journalPrefix+"%016x", &index); n != 1 || filepath.Base(path) != journalName(index) {
			return nil, refuse(path, syscall.EINVAL, "not a journal file name")
		}
		found = append(found, index)
	}
	slices.SortFunc(found, func(a, b uint64) int { return cmp.Compare(b, a) })
	return found, nil
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err = fileutil.Fsync(d); err != nil {
		err = fault("sync", dir, err)
	}
	return errors.Join(err, d.Close())
}

// prepare makes dir/next, the journal that will replace this one.
func (j *journal) prepare(h header, state *raftpb.HardState, mark *walpb.Snapshot) error {
	return createJournal(j.log, filepath.Join(j.dir, nextName), h.encode(), state, mark)
}

// The book of members (ids and addresses) is in the head of each segment as it was when the journal began, in the
// entries behind the mark, and, for what lay between, in the file MEMBERS: one line of JSON behind its checksum,
// written before the mark that lets the entries go. A crash in between leaves a book that is newer than the mark,
// which does no harm: the entries that are read again say the same.

// writtenBook is what the file holds.
type writtenBook struct {
	Version int      `json:"version"`
	Cluster uint64   `json:"cluster"`
	Member  uint64   `json:"member"`
	Journal string   `json:"journal"` // the folder that it belongs to
	Book    []Member `json:"book"`
}

const bookVersion = 1

// saveBook writes the file anew, whole or not at all.
func (j *journal) saveBook(book []Member) error {
	text, err := json.Marshal(writtenBook{bookVersion, j.head.Cluster, j.head.Member, filepath.Base(j.path), book})
	if err != nil {
		panic(err) // numbers and strings only
	}
	path := filepath.Join(j.dir, bookName)
	return replaceFile(path, sealed(text))
}

// sealed is a line that readBook takes.
func sealed(text []byte) []byte {
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(text, castagnoli()), text)
}

// replaceFile gives a file other contents. After a crash it has the old ones or the new ones.
func replaceFile(path string, contents []byte) error {
	f, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(contents); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(path+".tmp", path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// readBook returns what the file has, nothing if there is none yet for this journal.
func readBook(journal string, h header) ([]Member, error) {
	path := filepath.Join(filepath.Dir(journal), bookName)
	line, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	_, text, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	if !bytes.Equal(sealed(text), line) {
		return nil, damaged(path, 0, "wrong checksum")
	}
	var b writtenBook
	if err := json.Unmarshal(text, &b); err != nil || b.Version != bookVersion {
		return nil, refuse(path, syscall.EPROTONOSUPPORT, "version %d (%v): this program reads version %d", b.Version, err, bookVersion)
	}
	if b.Cluster != h.Cluster || b.Member != h.Member || b.Journal != filepath.Base(journal) {
		return nil, nil
	}
	return b.Book, nil
}

// joined is the book of the journal's head, brought up to that of the file.
func joined(head, later []Member) []Member {
	m := membership{book: head}
	for _, p := range later {
		m = m.with(memberChange{readdress, p})
	}
	return m.book
}

// syncedName is the file in a journal's folder that holds [synced]. etcd warns of every other suffix.
const syncedName = "synced.tmp"

// synced says how far a journal has been on the disk. The segments alone cannot prove that of their last batch: a lost sector or
// a changed bit there can look like a torn write, and a lost end like no write at all.
//
// It is written after each fdatasync of the journal, and is not synced itself. So it never says too much. After the end of a process it
// is exact, and after a power failure it may be some seconds old, or absent.
type synced struct {
	Term, Vote uint64   // of the hard state
	Last       Position // the last entry that was written
}

// within reports whether the journal has everything that was synced.
func (y synced) within(s *survey) bool {
	term := s.state.GetTerm()
	return y.Last.Compare(s.highest) <= 0 && (y.Term < term || y.Term == term && (y.Vote == 0 || y.Vote == s.state.GetVote()))
}

func (y synced) encode() []byte {
	var b []byte
	for _, n := range []uint64{y.Term, y.Vote, y.Last.Term, y.Last.Index} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli()))
}

// readSynced returns the zero value, which every journal satisfies, unless the file is whole.
func readSynced(journal string) (y synced) {
	b, _ := os.ReadFile(filepath.Join(journal, syncedName))
	if _, err := binary.Decode(b, binary.BigEndian, &y); err != nil || string(b) != string(y.encode()) {
		return synced{}
	}
	return y
}

// noteSynced records that the hard state j.saved and the entries up to j.last are on the disk. If that fails, as on a full disk,
// the file says less, which is still true.
func (j *journal) noteSynced() {
	if j.note != nil {
		_, _ = j.note.WriteAt(synced{j.saved.GetTerm(), j.saved.GetVote(), j.last}.encode(), 0)
	}
}
