package writeback

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/nspath"
)

// While a master does not know the log, or is down and may not, the leader uses the commands of format 7. It makes the same requests
// with the same conditions, one change of names at a time, and always before it answers. Directories that an older leader had left to
// follow wait until the log opens.

// errOpened says that the log has opened meanwhile.
var errOpened = errors.New("the log is open")

func (l *Log) performOlder(ctx context.Context, m metastore.Mount, k *task, before func() error) error {
	t := &try{Log: l, mount: m, tasks: []*task{k}, ctx: ctx, older: before}
	if err := l.use(m, func(s store) error { t.perform(s, t.tasks); return nil }); err != nil {
		k.err = err
	}
	if k.err == nil {
		return nil
	}
	if k.Held == "" { // else the caller may try again, or removes the file
		t.cancelUpload(k)
	}
	return forCallers(k.Record, path.Join(m.Path, k.Name), k.err)
}

// followed is nil unless paths overlap with a directory that the store has yet to follow.
func followed(m metastore.Mount, paths ...string) error {
	for _, i := range m.Intents {
		for _, p := range paths {
			for _, name := range []string{i.From, i.To} {
				if dir := path.Join(m.Path, name); name != "" && (nspath.Within(p, dir) || nspath.Within(dir, p)) {
					return errorf(p, syscall.EBUSY, "%s cannot be changed until all masters run this version: the under file system has yet to follow a change of %s", p, dir)
				}
			}
		}
	}
	return nil
}

// halfPlaced says whether the store may have the pending file at a path already. Only this inode can recognize that object. If it were
// replaced or moved now, the object would look like another program's.
//
// An older leader notes the version first. One of this version notes nothing, so any file may have landed before this leader's first
// round, or in a round that failed. After a second failure the store counts as down, and writers do not wait for it.
func (l *Log) halfPlaced(at string) bool {
	r, err := l.Store.Resolve(at)
	if err != nil || r.Inode == nil || r.Inode.Dir || r.Inode.Persistence != metastore.ToBePersisted {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.olderMountLocked(r.Mount.ID)
	return r.Inode.Version != "" || !m.tried || m.failures == 1
}

// applyOlder changes the store, if the command needs that, and then the namespace.
func (l *Log) applyOlder(ctx context.Context, m metastore.Mount, c Change, stores bool) (*metastore.Result, error) {
	command, weight := c.Command(c.Header), int64(1)
	switch d := command.(type) {
	case metastore.Delete:
		d.Unchecked = false // only the plan knows it
		command = d
		stores = stores && !d.GoosefsOnly
	case metastore.CompleteFile:
		stores = stores && c.Wait
	case metastore.Rename, metastore.CreateDirectory:
	default:
		stores = false
	}
	persistFirst := l.halfPlaced(c.Path) || slices.ContainsFunc(c.Touched, l.halfPlaced)
	if stores {
		weight = whole
		if r, _ := l.Store.Plan(c.Command(c.Header)); r != nil && r.Destructive() { // what was written before arrives first
			persistFirst = true
		}
	}
	if persistFirst {
		if err := l.persistOlder(ctx, m.ID); err != nil {
			return nil, err
		}
	}
	if err := l.gate.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	defer l.gate.Release(weight)
	if open, _ := l.Store.LogState(); open || l.Store.LastRecord() > 0 && stores {
		return nil, errOpened
	}
	if !stores {
		return l.Leader.ProposeReserved(ctx, command, c.Touched...)
	}
	if err := l.Leader.Confirm(ctx); err != nil {
		return nil, err
	}
	r, _ := l.Store.Plan(c.Command(c.Header)) // the command has the same error
	if _, applied := l.Store.Operation(c.Header.OpID); r == nil || applied && c.Header.OpID != (metastore.OpID{}) {
		return l.proposeOlder(ctx, command, c)
	}
	return l.changeOlder(ctx, l.mountOf(m.ID), r, command, c)
}

// changeOlder is called with the whole gate held.
func (l *Log) changeOlder(ctx context.Context, m metastore.Mount, r *metastore.Record, command Command, c Change) (*metastore.Result, error) {
	paths := l.Store.PathsOf(r)
	if err := followed(m, paths...); err != nil {
		return nil, err
	}
	if n, _, err := l.Store.Get(r.File); err == nil && r.Kind == metastore.Move && !n.Dir && n.Persistence != metastore.Persisted {
		return nil, errorf(paths[1], syscall.EBUSY, "%s cannot be renamed before the under file system has it, until all masters run this version", paths[1])
	}
	r.Held, r.Token = "by the caller", fmt.Sprintf("%s-file-%x-%s", l.Cluster, r.File, rand.Text()[:8])
	k, nothing := &task{Record: r}, func() error { return nil }
	err := l.performOlder(ctx, m, k, nothing)
	defer l.looks.committed(outcome{paths: paths, moves: r.Dir, rereads: err != nil})
	if err != nil {
		return nil, err
	}
	switch done := command.(type) {
	case metastore.Rename:
		done.Version = k.settled.Version
		command = done
	case metastore.CompleteFile:
		done.Persistence, done.Version, done.Weak = metastore.Persisted, k.settled.Version, k.settled.Weak
		command = done
	}
	result, err := l.proposeOlder(l.ctx, command, c)
	if err != nil || !k.settled.Copied {
		return result, err
	}
	rest := &metastore.Record{Kind: metastore.Remove, Mount: m.ID, Name: r.From, Over: r.Source}
	if r.Dir {
		rest = &metastore.Record{Kind: metastore.Move, Mount: m.ID, Name: r.Name, From: r.From, Dir: true, Copied: true}
	}
	if err := l.performOlder(l.ctx, m, &task{Record: rest}, nothing); err != nil {
		l.Logger.Warn("what was renamed keeps its old name too in the under file system", "path", paths[1], "err", err)
	}
	return result, nil
}

// proposeOlder proposes a command that the store has followed. In format 7 a directory that exists is not marked by CreateDirectory.
func (l *Log) proposeOlder(ctx context.Context, command Command, c Change) (*metastore.Result, error) {
	result, err := l.Leader.ProposeReserved(ctx, command, c.Touched...)
	if _, mkdir := command.(metastore.CreateDirectory); err != nil || !mkdir || result.Inode.Persistence == metastore.Persisted {
		return result, err
	}
	return l.Leader.ProposeReserved(ctx, metastore.SetAttribute{Header: l.Leader.Header(), Path: result.Path, IfID: result.Inode.ID, Persistence: new(metastore.Persisted)})
}
