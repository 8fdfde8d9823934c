package writeback

import (
	"context"
	"errors"

	"goosefs/metastore"
)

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
	for {
		if open, _ := l.Store.LogState(); open {
			break
		}
		if stores && l.Leader.AwaitFormat(ctx, metastore.LogFormat) {
			if err := l.open(ctx); err != nil {
				return nil, err
			}
		} else if result, err := l.applyOlder(ctx, m, c, stores); !errors.Is(err, errOpened) {
			return result, err
		}
	}
	h := c.Header
	if h.Client = c.Client; stores {
		if err := l.Admit(ctx, m, c.Adds); err != nil {
			return nil, err
		}
		if err := l.checkWrite(ctx, m, c); err != nil {
			return nil, err
		}
		h.Wait, h.Store = c.Wait, l.Abilities(ctx, m)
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

// openBatch is how many files one command gives their records.
const openBatch = 1000

// open opens the log. Meanwhile nothing changes the namespace that a store would have to follow.
func (l *Log) open(ctx context.Context) error {
	if err := l.olderPuts.Acquire(ctx, whole); err != nil {
		return err
	}
	defer l.olderPuts.Release(whole)
	if err := l.gate.Acquire(ctx, whole); err != nil {
		return err
	}
	defer l.gate.Release(whole)
	if err := l.Leader.Confirm(ctx); err != nil {
		return err
	}
	open, restored := l.Store.LogState()
	if open {
		return nil
	}
	files, err := l.Store.Unfinished(l.ctx)
	for last := false; err == nil && !last; {
		n := min(len(files), openBatch)
		last = n == len(files)
		// Not the caller's context: a log that is half open must not be left to the commands of a closed one.
		_, err = l.Leader.ProposeReserved(l.ctx, metastore.OpenLog{Header: l.Leader.Header(), Files: files[:n], Last: last, Restored: restored})
		files = files[n:]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.mu.olderFailed)
	return err
}

// nameIn is a clean path within its mount.
func nameIn(m metastore.Mount, path string) string {
	name := path[min(len(m.Path), len(path)):]
	if name != "" && name[0] == '/' {
		return name[1:]
	}
	return name
}
