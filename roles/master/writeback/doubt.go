package writeback

import (
	"context"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// A request that fails without a clear answer may have had its effect. That of a held record is not repeated, because its caller may
// be told that it has failed. The store is asked what it has instead, and the namespace follows that. Until the store tells, nothing else
// changes those names: it would rely on a version that may be gone, and take our own work for another program's.

// How long a call waits for a doubted record.
const (
	doubtWait      = 5 * time.Second // if it waits for the store anyway. It also ends when the store has failed to tell
	doubtWaitAsync = admitLimit
)

// findOut is nil if the store has followed a doubted record, and ENOENT if it has not.
func (t *try) findOut(s store, k *task) error {
	var info ufs.Info
	var err error
	if late, able := s.plain.(ufs.LateLister); able && k.Dir { // a lookup finds a directory by a listing
		late.Recheck(k.Name + "/")
	}
	switch {
	case k.Kind == metastore.Put:
		info, err = s.Landed(t.ctx, t.draft(k), k.Receipt)
	case k.Kind == metastore.Move && !k.Dir:
		info, err = s.Moved(t.ctx, k.Name, ufs.Version(k.Source.Version))
		k.settled.Copied = s.Copies()
	case k.Kind == metastore.Move:
		if err = wantGone(t.ctx, s.plain, k.From); err == nil {
			err = wantDir(t.ctx, s.plain, k.Name)
		}
	case k.Kind == metastore.Mkdir:
		err = wantDir(t.ctx, s.plain, k.Name)
	default:
		err = wantGone(t.ctx, s.plain, k.Name)
	}
	k.settled.Version, k.settled.Weak = string(info.Version), info.Weak
	return err
}

// wantDir is ENOENT unless the store has a directory of that name.
func wantDir(ctx context.Context, u ufs.UFS, name string) error {
	info, err := u.Stat(ctx, name)
	if err == nil && !info.Dir {
		return syscall.ENOENT
	}
	return err
}

// wantGone is EEXIST if the store has something of that name.
func wantGone(ctx context.Context, u ufs.UFS, name string) error {
	switch _, err := u.Stat(ctx, name); ufs.Errno(err) {
	case 0:
		return syscall.EEXIST
	case syscall.ENOENT, syscall.ENOTDIR:
		return nil
	default:
		return err
	}
}

// concludeDoubt decides what the log is told of a doubted task. A store that refuses to tell will not do so later.
func (t *try) concludeDoubt(k *task) metastore.Step {
	path := t.pathOf(k.Record)
	t.mu.Lock()
	defer t.mu.Unlock()
	if k.err == nil {
		if delete(t.mu.refusals, k.Seq); k.Kind == metastore.Put {
			t.mu.landed[k.File] = time.Now()
		}
		k.settled.Kind = metastore.Settle
		return k.settled
	}
	k.verdict = judge(k.Record, k.err)
	if t.ctx.Err() != nil || k.verdict == later || k.verdict == passing && (ufs.Retryable(k.err) || ufs.Errno(k.err) != syscall.ENOENT) {
		return metastore.Step{}
	}
	why := refusal{err: t.mu.refusals[k.Seq].err, at: time.Now()}
	if why.err == nil { // another leader had the reason
		why.err = errorf(path, syscall.EIO, "the under file system has failed to change %s; nothing has changed", path)
	}
	t.mu.refusals[k.Seq], k.err = why, nil
	return metastore.Step{Kind: metastore.Drop, Stale: k.Kind == metastore.RemoveTree || k.Kind == metastore.Put || k.Kind == metastore.Mkdir}
}

// LandedLate says whether a file has just been completed by a doubted record. Its writer may have been told that this has failed.
func (l *Log) LandedLate(file int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, landed := l.mu.landed[file]
	return landed
}

// AwaitHeld returns when a record no longer holds a command. It fails with EIO if that stays doubted.
func (l *Log) AwaitHeld(ctx context.Context, held *metastore.HeldError) error {
	if r, _ := l.Store.Record(held.Seq); r != nil && r.Binding == metastore.Pinned {
		return l.recall(ctx, r)
	}
	var doubted, urged time.Time
	return l.until(ctx, func(since uint64) (bool, error) {
		r, _ := l.Store.Record(held.Seq)
		if r == nil || r.Held == "" || !r.Doubted {
			return r == nil || r.Held == "", nil
		}
		if doubted.IsZero() {
			doubted = time.Now()
		}
		e, waited := l.mu.entry(r), time.Since(doubted)
		if err := stopped(l.mountOf(r.Mount)); err != nil {
			return false, err
		}
		if waited > doubtWaitAsync || held.Wait && (waited > doubtWait || e.askedAt > since) {
			return false, l.errDoubtedLocked(r, e)
		}
		if e.try == nil && !e.urgent && time.Since(urged) >= l.Retry {
			e.urgent, e.next, urged = true, time.Time{}, time.Now()
			l.mu.again = append(l.mu.again, r.Seq)
			l.wake()
		}
		return false, nil
	})
}

func (l *Log) errDoubtedLocked(r *metastore.Record, e *entry) error {
	path, why := l.pathOf(r), l.mu.refusals[r.Seq].err
	if why == nil {
		why = e.failure
	}
	if why == nil {
		why = syscall.ETIMEDOUT
	}
	return errorf(path, syscall.EIO, "%v; it is not known whether the under file system has changed %s, and that name cannot be changed until it answers", why, path)
}
