package raftlog

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"goosefs/internal/host"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
)

// withSpace does a write of the journal, and repeats it for as long as it fails for want of space. That happens although segments are
// allocated ahead: the last batch of each reaches beyond it, some file systems copy on write, and a quota does not show in what is free.
//
// The member counts as full meanwhile, and gives its ballast up, which usually makes room at once. Nothing is acknowledged before write has
// succeeded. Only the end of the log ends the wait.
func (w *writer) withSpace(write func() error) error {
	err := write()
	for try := 0; host.IsDiskFull(err); try++ {
		if try == 0 {
			w.log.cfg.Log.Error("the journal's disk is full: the write is repeated until there is space", "dir", w.log.cfg.Dir, "error", err)
			w.log.full.Store(true)
			_ = os.Remove(filepath.Join(w.log.cfg.Dir, ballastName)) // it may be gone already
		} else {
			select {
			case <-time.After(spaceCheck):
			case <-w.log.stop:
				return err
			}
		}
		if err = w.journal.resume(); err == nil {
			err = write()
		}
	}
	return err
}

// resume opens a journal again after a write that found no space. It ends with the last whole record of that write.
func (j *journal) resume() error {
	j.abandon()
	s, err := surveyJournal(j.path, false)
	if err != nil {
		return err
	}
	begun, err := host.FindIn(j.path, "[01].tmp") // the next segment may have its first records
	for _, path := range begun {
		err = errors.Join(err, os.Remove(path))
	}
	if err = errors.Join(err, rewriteSegment(s.end)); err != nil {
		return fault("write journal", j.path, err)
	}
	j.saved, j.last = s.state, s.last()
	return j.open(s.mark)
}

// abandon closes the files of a journal whose last write has failed, without another sync.
func (j *journal) abandon() {
	if j.wal != nil {
		j.wal.SetUnsafeNoFsync()
		_ = j.release()
		j.wal = nil
	}
}

// rewriteSegment cuts a segment off, and writes its bytes once more. After a failed sync, the kernel takes pages for clean that the disk lacks.
func rewriteSegment(end place) error {
	f, err := os.OpenFile(end.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(end.at); err != nil {
		return err
	}
	if _, err := io.Copy(io.NewOffsetWriter(f, 0), io.NewSectionReader(f, 0, end.at)); err != nil {
		return err
	}
	_ = fileutil.Preallocate(f, max(end.at, wal.SegmentSizeBytes), true) // or the segment grows with each write
	return f.Sync()
}

// lacking returns those entries of a batch that the journal does not have yet. To write the others again would remove, for a moment,
// entries that its hard state may count as committed.
func (j *journal) lacking(batch []*raftpb.Entry) []*raftpb.Entry {
	last := slices.IndexFunc(batch, func(e *raftpb.Entry) bool { return e.GetIndex() == j.last.Index && e.GetTerm() == j.last.Term })
	return batch[last+1:]
}
