package raftlog

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/host"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
)

// A full disk must not end a member: the journal goroutine looks once a second how much is free, and while it is less
// than Config.ReserveBytes the member is full. A full member takes no commands (ErrFull) and no entries or images
// from a leader, and goes on with everything else: it votes, hears and sends heartbeats, answers reads. What it
// still writes, elections above all, fits into the segment that is allocated already. When there is space again it
// is full no more, by itself.
//
// A member that is alone can still log a little: the next segment is allocated ahead. See [Log.TakeSpare].
//
// When somebody else fills the disk to the last byte the reserve is gone too. Then the file BALLAST is given up, so
// that the state machine can write its checkpoint and old segments can be deleted. It comes back with the space. A write that
// finds no space all the same waits for it: see [writer.withSpace].

// spaceCheck is how often the disk is looked at.
const spaceCheck = time.Second

// space is what the journal goroutine knows of its disk.
type space struct {
	unprepared int // checks in a row that found the next segment not allocated
}

// spaceAction is what to do about the disk.
type spaceAction int

const (
	goOn       spaceAction = iota
	stopTaking             // full from now on
	giveBallastUp
	takeAgain // full no more
	keepBallast
)

// decideSpace is a function of what is free, of the limits, of whether the member counts as full and of whether the
// ballast is there.
func decideSpace(free, reserve, ballast int64, full, kept bool) spaceAction {
	switch {
	case !full && free < reserve:
		return stopTaking
	case full && kept && free < reserve/4:
		return giveBallastUp
	case full && kept && free >= reserve, full && !kept && free >= reserve+ballast:
		return takeAgain
	case !full && !kept && free >= reserve+2*ballast:
		return keepBallast
	}
	return goOn
}

// checkSpace looks at the disk and does what is to be done. It runs on the journal goroutine.
func (w *writer) checkSpace() error {
	defer w.log.post(func(r *replica) { r.checking = false })
	cfg, full := w.log.cfg, w.log.full.Load()
	free, err := w.free()
	if err != nil {
		return fault("statfs", cfg.Dir, err)
	}
	ballast := filepath.Join(cfg.Dir, ballastName)
	_, err = os.Lstat(ballast)
	kept := err == nil
	if ready, err := w.journal.prepared(); err == nil && ready {
		w.log.spare.Store(wal.SegmentSizeBytes / 2)
	}
	switch decideSpace(free, cfg.ReserveBytes, cfg.BallastBytes, full, kept) {
	case stopTaking:
		cfg.Log.Error("the journal's disk is full: the cluster accepts no changes until there is space", "dir", cfg.Dir, "free", free, "needed", cfg.ReserveBytes)
		w.log.full.Store(true)
		w.press()
	case giveBallastUp:
		cfg.Log.Warn("the journal's disk has no space left: deleted the reserve file so that the log can be truncated", "dir", cfg.Dir, "free", free)
		if err := os.Remove(ballast); err != nil {
			return err
		}
		w.press()
	case takeAgain:
		w.space.unprepared = 1
		if err := w.prepareSegment(); err != nil {
			return err
		}
		cfg.Log.Info("the journal's disk has space again: the cluster accepts changes", "dir", cfg.Dir, "free", free)
		w.log.full.Store(false)
	case keepBallast:
		if err := allocate(ballast, cfg.BallastBytes); err != nil {
			cfg.Log.Warn("cannot create the reserve file", "file", ballast, "error", err)
		}
	case goOn:
		if !full {
			return w.prepareSegment()
		}
	}
	return nil
}

// recordOverhead is more than the journal takes for a command beside its bytes.
const recordOverhead = 128

// TakeSpare reports whether a command of so many bytes fits into segments that are allocated already, and counts it. The caller
// may then give it to [Log.ProposeReserved] on a full disk. Half a segment is left for elections and for other reserved commands.
// Only a member that is alone has a spare: full followers take no entries.
func (l *Log) TakeSpare(bytes int) bool {
	if len(l.Members()) > 1 {
		return false
	}
	n := int64(bytes) + recordOverhead
	if l.spare.Add(-n) < 0 {
		l.spare.Add(n)
		return false
	}
	return true
}

// press has the log truncated as far as it goes.
func (w *writer) press() { w.log.tasks.put(task{truncate: make(chan error, 1)}) }

// prepareSegment looks whether etcd's WAL has the next segment allocated. It does that ahead, and gives up for good
// if there was no space at that moment: then it is opened anew.
func (w *writer) prepareSegment() error {
	ready, err := w.journal.prepared()
	if err != nil {
		return fault("read journal", w.journal.path, err)
	}
	if ready {
		w.space.unprepared = 0
		return nil
	}
	if w.space.unprepared++; w.space.unprepared < 2 {
		return nil
	}
	w.space.unprepared = 0
	w.log.cfg.Log.Info("the next journal segment was not allocated; reopening the journal", "dir", w.journal.path)
	return w.withSpace(func() error { return w.journal.reopen(w.mark) })
}

// prepared says whether the next segment is allocated.
func (j *journal) prepared() (bool, error) {
	paths, err := host.FindIn(j.path, "*.tmp")
	for _, path := range paths {
		if info, err := os.Lstat(path); err == nil && info.Size() >= wal.SegmentSizeBytes {
			return true, nil
		}
	}
	return false, err
}

// free is how much space there is for us; none if there are no more inodes.
func (w *writer) free() (int64, error) {
	if free := w.log.cfg.hooks.free; free != nil {
		return free(), nil
	}
	return freeSpace(w.log.cfg.Dir)
}

func freeSpace(dir string) (int64, error) {
	const fewFiles = 16
	bytes, files, err := host.FreeSpace(dir)
	if files < fewFiles {
		return 0, err
	}
	return bytes, err
}

// allocate makes a file that takes so much space on the disk.
func allocate(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(fileutil.Preallocate(f, size, true), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// makeRoom gives the ballast up before the journal is opened, if there is no space to open it.
func makeRoom(cfg Config) error {
	free, err := freeSpace(cfg.Dir)
	if err != nil {
		return fault("statfs", cfg.Dir, err)
	}
	if free >= cfg.ReserveBytes/4 {
		return nil
	}
	err = os.Remove(filepath.Join(cfg.Dir, ballastName))
	if errors.Is(err, syscall.ENOENT) {
		return nil
	}
	return err
}

// SetSegmentBytes sets the size of the journal's files in this process, 64 MB if it is never called. It belongs
// before the first Open.
func SetSegmentBytes(n int64) { wal.SegmentSizeBytes = n }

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
