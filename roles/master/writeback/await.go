package writeback

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// ErrNotLeading ends a call that waited when the leadership ended. The next leader goes on with its records.
var ErrNotLeading = errors.New("the leadership has ended")

// refusal is why a held record was dropped.
type refusal struct {
	err error
	at  time.Time
}

const refusalKept = time.Minute

// until returns when done says so. It asks, with the lock held, whenever a record has come further.
func (l *Log) until(ctx context.Context, done func(since uint64) (bool, error)) error {
	l.mu.Lock()
	since := l.mu.now()
	l.mu.Unlock()
	look := time.NewTicker(l.Every)
	defer look.Stop()
	for {
		l.mu.Lock()
		over, err := done(since)
		changed := l.mu.changed
		l.mu.Unlock()
		switch {
		case l.ctx.Err() != nil:
			return ErrNotLeading
		case over || err != nil:
			return err
		}
		select {
		case <-changed:
		case <-look.C:
		case <-l.ctx.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// urgeLocked has a record start now, or what it waits for. It returns why that does not go on: it needs a decision, or has failed
// since a time of the clock. For a patient caller a short outage is no failure.
func (l *Log) urgeLocked(seq, since uint64, patient bool) error {
	r, blocker := l.Store.Record(seq)
	if r == nil {
		return nil
	}
	if err := stopped(l.mountOf(r.Mount)); err != nil {
		return err
	}
	if blocker != 0 {
		l.hurryLocked(r.Mount, seq)
	}
	first := r
	for blocker != 0 {
		if first, blocker = l.Store.Record(blocker); first == nil {
			return nil
		}
	}
	var err error
	switch e := l.mu.entry(first); {
	case first.Park != metastore.NotParked && first.Destructive():
		err = errorf(l.pathOf(first), syscall.EBUSY, "it is parked: %s; to decide it, run goosefs fs resolve %s", first.Reason, l.pathOf(first))
	case patient && time.Since(e.outageAt) < l.Every:
	case e.failedAt > since && (!patient || e.outageAt.IsZero()):
		err = e.failure
	case e.try == nil && !e.urgent && !e.putOff:
		e.urgent, e.next = true, time.Time{}
		l.mu.again = append(l.mu.again, first.Seq)
		l.wake()
	}
	if err == nil || first == r {
		return err
	}
	errno := syscall.EBUSY
	if first.Park == metastore.NotParked {
		errno = syscall.EIO
	}
	p, other := l.pathOf(r), l.pathOf(first)
	return &metastore.Error{
		Text: fmt.Sprintf("%s waits for an earlier change of %s, which the under file system has not followed: %v", p, other, err),
		Err:  &fs.PathError{Op: "persist", Path: p, Err: errno}, Other: other,
	}
}

// hurryLocked ends the wait of a mount's records for more to come, up to one.
func (l *Log) hurryLocked(mount int64, upTo uint64) {
	q := l.mu.queue(mount)
	if upTo <= q.hurried {
		return
	}
	q.hurried = upTo
	l.mu.rouse()
	l.wake()
}

// await returns when a record is over, or has failed.
func (l *Log) await(ctx context.Context, seq uint64) error { return l.awaitRecord(ctx, seq, false) }

func (l *Log) awaitRecord(ctx context.Context, seq uint64, patient bool) error {
	err := l.until(ctx, func(since uint64) (bool, error) {
		r, _ := l.Store.Record(seq)
		return r == nil, l.urgeLocked(seq, since, patient)
	})
	if err != nil {
		return err
	}
	return l.looks.awaitFinish(ctx, seq) // or the caller's next comparison with the store would skip the path
}

// AwaitPath returns when the store has followed all earlier changes of a path, and of those above and below it. The end of the latest one
// does not imply that: a removal cancels a record that still waits for others.
func (l *Log) AwaitPath(ctx context.Context, m metastore.Mount, path string) error {
	return l.awaitPath(ctx, m, path, true)
}

// awaitPath is [Log.AwaitPath]. Unless dirs is set, new directories above the path are only hurried: the parts of an upload need none.
func (l *Log) awaitPath(ctx context.Context, m metastore.Mount, path string, dirs bool) error {
	name := nameIn(m, path)
	for seq := l.Store.LastTouching(m.ID, name); seq != 0; seq = l.Store.LastTouchingBefore(m.ID, name, seq) {
		if r, _ := l.Store.Record(seq); !dirs && r != nil && r.Kind == metastore.Mkdir && r.Name != name && r.Park == metastore.NotParked {
			l.mu.Lock()
			l.hurryLocked(m.ID, seq)
			l.mu.Unlock()
		} else if err := l.await(ctx, seq); err != nil {
			return err
		}
	}
	return nil
}

// AwaitFile returns when the store has a file, or a later version that took its place in the log. It fails when a try does, except
// in a short outage; the put stays in the log.
func (l *Log) AwaitFile(ctx context.Context, file int64) error {
	for {
		r := l.Store.RecordOf(file, metastore.Put)
		if r == nil {
			return nil
		}
		if err := l.awaitRecord(ctx, r.Seq, true); err != nil {
			return err
		}
	}
}

// AwaitDir returns when the store has a directory that was made.
func (l *Log) AwaitDir(ctx context.Context, dir int64) error {
	if r := l.Store.RecordOf(dir, metastore.Mkdir); r != nil {
		return l.await(ctx, r.Seq)
	}
	return nil
}

// AwaitMove returns when a version has been moved from the key of its upload, or a try has failed. The move stays in the log.
func (l *Log) AwaitMove(ctx context.Context, file int64) error {
	if r := l.Store.RecordOf(file, metastore.Move); r != nil && r.Held == "" {
		return l.awaitRecord(ctx, r.Seq, true)
	}
	return nil
}

// A reader has a move whose outcome is not known tried again so often, and begins no try after so long.
const (
	placeTries = 5
	placeWait  = 5 * time.Second
)

// AwaitPlace returns when it is known under which name and version the store has a path, or when a move of it has failed. It is at
// once unless a move that takes one step is running.
func (l *Log) AwaitPlace(ctx context.Context, path string) error {
	if l.Store.Moving(path) == 0 {
		return nil
	}
	tries, began := 0, time.Now()
	return l.until(ctx, func(uint64) (bool, error) {
		r, _ := l.Store.Record(l.Store.Moving(path))
		if r == nil || r.Park != metastore.NotParked || stopped(l.mountOf(r.Mount)) != nil {
			return true, nil
		}
		e := l.mu.entry(r)
		if e.caching { // nothing has moved, and the caller may be the very worker that the move waits for
			return true, nil
		}
		if e.try != nil || e.failure == nil || e.urgent {
			return false, nil
		}
		if !e.unsure || e.putOff || tries == placeTries || time.Since(began) > placeWait {
			return true, nil
		}
		tries++ // it may have happened: the old name would then say that nothing is there
		e.urgent, e.next = true, time.Time{}
		l.mu.again = append(l.mu.again, r.Seq)
		l.wake()
		return false, nil
	})
}

// admitLimit is how long a writer waits at the bound of a backlog that does not move.
const admitLimit = 30 * time.Second

// TakesMore reports whether changes of a mount are accepted without a wait or a check.
func (l *Log) TakesMore(m metastore.Mount) bool {
	changes, bytes := l.Store.Backlog(m.ID)
	return changes < l.MostChanges && bytes < l.MostBytes && l.Store.Parked(m.ID, metastore.Refused) == 0 && !l.Checks.of(m).doubted.Load()
}

// Admit returns when the backlog of a mount has room for a change, which adds bytes or not.
func (l *Log) Admit(ctx context.Context, m metastore.Mount, adds bool) error {
	full := func() bool {
		changes, bytes := l.Store.Backlog(m.ID)
		return changes >= l.MostChanges || adds && bytes >= l.MostBytes
	}
	if !full() {
		return nil
	}
	began := time.Now()
	return l.until(ctx, func(uint64) (bool, error) {
		if !full() {
			return true, nil
		}
		l.hurryLocked(m.ID, l.Store.LastRecord())
		if q := l.mu.queue(m.ID); time.Since(began) >= admitLimit && (q.idle() || q.fails > 0) {
			return false, errorf(m.Path, syscall.ENOSPC, "too many changes of %s wait for an under file system that does not take them; see goosefs fsadmin report ufs", m.Path)
		}
		return false, nil
	})
}

// AwaitComparable returns when a look at the store can tell what a path with pending changes is there. That is at once if the store has nothing
// under its name, and otherwise when it has followed those changes. It fails when a try of them does.
func (l *Log) AwaitComparable(ctx context.Context, r metastore.Resolution) error {
	err := l.Leader.UseSource(r.Mount, func(u ufs.UFS) error {
		_, err := u.Stat(ctx, r.Rel)
		return err
	})
	if errno := ufs.Errno(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		return nil
	} else if err != nil {
		return errorf(r.Path, syscall.EIO, "%v", err)
	}
	return l.AwaitPath(ctx, r.Mount, r.Path)
}

// Change is a change of the namespace that a store may have to follow.
type Change struct {
	Path   string // that decides the mount
	Header metastore.Header
	// Command makes the command, with the header as the log wants it.
	Command func(metastore.Header) Command
	Touched []string // paths that mounts must hear of
	Client  string

	CacheOnly bool // no store has to follow
	Wait      bool // for the store, as [metastore.Header] says
	Adds      bool // it gives the store bytes to take
	Repeated  bool // it has been applied, and its caller has not had the answer
}

// Apply makes a change. If it was held, the result has nothing but [metastore.Result.Held].
func (l *Log) Apply(ctx context.Context, c Change) (*metastore.Result, error) {
	m := l.Store.MountAt(c.Path)
	stores := !c.CacheOnly && m.ID != 0 && !m.ReadOnly
	h := c.Header
	if h.Client = c.Client; stores {
		if err := l.Admit(ctx, m, c.Adds); err != nil {
			return nil, err
		}
		if err := l.Checks.checkWrite(ctx, m, c); err != nil {
			return nil, err
		}
		h.Wait, h.Store = c.Wait, l.Abilities(m)
	}
	before := l.Store.LastRecord()
	command := c.Command(h)
	result, err := l.Leader.ProposeReserved(ctx, command, c.Touched...)
	switch {
	case err != nil:
		return nil, err
	case result.Held != 0:
		return result, l.awaitOutcome(ctx, m, result.Held)
	case h.Wait && c.Repeated:
		return result, l.awaitLogged(ctx, m, append([]string{c.Path}, c.Touched...), renamesDir(command, result))
	case h.Wait && l.Store.LastRecord() > before:
		return result, l.awaitLogged(ctx, m, c.Touched, renamesDir(command, result))
	}
	return result, nil
}

// awaitOutcome returns why the command of a held record was not applied, if it was not.
func (l *Log) awaitOutcome(ctx context.Context, m metastore.Mount, seq uint64) error {
	if err := l.AwaitHeld(ctx, &metastore.HeldError{Seq: seq, Wait: true}); err != nil {
		return err
	}
	l.mu.Lock()
	dropped, found := l.mu.refusals[seq]
	l.mu.Unlock()
	if found {
		return dropped.err
	}
	if now := l.mountOf(m.ID); now.ID == 0 {
		return stopped(now)
	}
	return l.awaitRest(ctx, seq)
}

func renamesDir(c Command, result *metastore.Result) bool {
	_, renames := c.(metastore.Rename)
	return renames && result.Inode.Dir
}

// awaitLogged waits for the store to follow a change that could not be held. The change is found by its names: it may have merged with
// an earlier record. The rename of a directory does not wait for a copy. Other changes do: until then the store has their names.
func (l *Log) awaitLogged(ctx context.Context, m metastore.Mount, paths []string, renamesDir bool) error {
	for _, path := range paths {
		r, _ := l.Store.Record(l.Store.LastTouching(m.ID, nameIn(m, path)))
		if r != nil && !(r.Copies && renamesDir) {
			if err := l.awaitRest(ctx, r.Seq); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitRest waits for a record whose change the namespace has made. The call has succeeded, so a failure is left to the log.
func (l *Log) awaitRest(ctx context.Context, seq uint64) error {
	err := l.await(ctx, seq)
	if err == nil || errors.Is(err, ErrNotLeading) || ctx.Err() != nil {
		return err
	}
	return l.Leader.Confirm(ctx) // a try also fails when the leadership ends, and then the caller asks the next leader
}
