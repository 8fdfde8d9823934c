package queue

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse/salvage"
	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"

	"golang.org/x/sys/unix"
)

var errOtherCluster = errors.New("it is of another cluster")

// Recover begins to send the changes that dead processes have left in the queue's folder. The barrier and all new changes wait for them.
// It is called before the queue is used.
func (q *Queue) Recover() {
	left, _ := os.ReadDir(q.options.Dir) // there may be none yet
	for _, e := range left {
		if !strings.HasPrefix(e.Name(), journalPrefix) { // it may be the mount point, which does not answer yet
			continue
		}
		at := filepath.Join(q.options.Dir, e.Name())
		if info, err := e.Info(); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
			continue
		}
		if err := q.recover(at); err != nil && !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, os.ErrNotExist) {
			q.options.Log.Warn("cannot read a queue of changes", "file", at, "err", err)
		}
	}
}

// recover takes over a journal that no process has locked.
func (q *Queue) recover(at string) error {
	file, err := os.OpenFile(at, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	j := &journal{file: file}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		j.close(false)
		return err
	}
	info, err := os.Stat(at)
	if err != nil { // the holder of the lock before has finished it
		j.close(false)
		return err
	}
	id, err := strconv.ParseUint(strings.TrimPrefix(info.Name(), journalPrefix), 16, 64)
	if err != nil {
		j.close(false)
		return err
	}
	text := salvage.Read(file, min(info.Size(), headerBytes+2*mostBytes))
	if len(bytes.TrimLeft(text, "\x00")) == 0 { // it was never written, or is getting its header
		j.close(j.olderThan(time.Minute))
		return nil
	}
	o := q.options
	o.Subscribe = nil
	earlier := newQueue(nil, o, id)
	j.history, earlier.pending = readJournal(text, id)
	earlier.masters, earlier.losses, earlier.journal, earlier.history, earlier.closing = q.masters, q.losses, j, j.history, true
	for _, e := range earlier.pending {
		e.added, e.open, earlier.last = time.Now(), true, e.GetSequence()
	}
	j.frozen = true
	q.mu.Lock()
	q.earlier = append(q.earlier, earlier)
	q.mu.Unlock()
	earlier.mu.Lock()
	defer earlier.mu.Unlock()
	earlier.kickLocked()
	return nil
}

func (j *journal) olderThan(age time.Duration) bool {
	info, err := j.file.Stat()
	return err == nil && time.Since(info.ModTime()) > age
}

// checkHistory fails unless the masters are those of a recovered queue, if name is not empty.
func (q *Queue) checkHistory(name history.Name) error {
	if name == "" {
		return nil
	}
	now, err := q.options.History(q.ctx)
	switch {
	case errors.Is(err, history.ErrEnded): // that of this mount, whose next view looks again
		return errOtherCluster
	case err != nil:
		return err
	case now.Cluster() != name.Cluster():
		return errOtherCluster
	case !now.Matches(name):
		return history.ErrEnded
	}
	return nil
}

// awaitEarlier returns when the recovered queues have ended.
func (q *Queue) awaitEarlier(ctx context.Context) error {
	q.mu.Lock()
	all := q.earlier
	q.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	for _, earlier := range all {
		if err := earlier.awaitEnd(ctx); err != nil {
			return err
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.earlier = slices.DeleteFunc(slices.Clone(q.earlier), func(e *Queue) bool { return slices.Contains(all, e) })
	return nil
}

func (q *Queue) awaitEnd(ctx context.Context) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.untilLocked(ctx, func() bool { return len(q.pending)+len(q.trees) == 0 && q.history == "" })
}

// Replay sends what dead processes have left in a folder, and returns when the masters have answered all of it.
func Replay(ctx context.Context, fs *client.FS, o Options) error {
	q := newQueue(fs, o, 0)
	q.masters = clusterpb.NewQueuesClient(fs.Bind(history.NewBinding("")).OrderBehind(nil))
	q.Recover()
	return q.Close(ctx)
}
