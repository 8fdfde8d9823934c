package raftlog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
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
	bookName      = "MEMBERS"     // see book.go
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
