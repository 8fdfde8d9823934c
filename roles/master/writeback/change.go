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
	h := c.Header
	if h.Client = c.Client; stores {
		if err := l.Admit(ctx, m, c.Adds); err != nil {
			return nil, err
		}
		if err := l.checkWrite(ctx, m, c); err != nil {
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

// nameIn is a clean path within its mount.
func nameIn(m metastore.Mount, path string) string {
	name := path[min(len(m.Path), len(path)):]
	if name != "" && name[0] == '/' {
		return name[1:]
	}
	return name
}
