package writeback

import (
	"context"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// editCheckLimit is how long a writer waits to hear whether a store would refuse its edit. One that is slower refuses it later.
const editCheckLimit = time.Second

// editRefusal asks a store whether it would refuse an edit of the stored file at a path. possible says that it refuses some edits.
func (l *Log) editRefusal(ctx context.Context, m metastore.Mount, path string) (refusal error, possible bool) {
	_ = l.use(m, func(s store) error { // one that cannot be opened has refused nothing
		checker, able := s.plain.(ufs.EditChecker)
		possible = able && checker.RefusesEdits()
		return nil
	})
	if !possible || stopped(m) != nil {
		return nil, false
	}
	if r, _ := l.Store.Resolve(path); r.Inode == nil || r.Inode.Dir || r.Inode.Persistence != metastore.Persisted || r.Pending {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, editCheckLimit)
	defer cancel()
	answer := make(chan error, 1)
	go func() { // no context ends a call to a folder that hangs
		answer <- l.use(m, func(s store) error { return s.plain.(ufs.EditChecker).CheckEdit(ctx, nameIn(m, path)) })
	}()
	select {
	case err := <-answer:
		if ufs.Refused(err) {
			refusal = ufs.WithoutPath(err)
		}
	case <-ctx.Done():
	}
	return refusal, true
}

// isEdit reports whether a command gives other bytes to a file that may exist.
func isEdit(c Command) bool {
	switch c := c.(type) {
	case metastore.PatchFile:
		return !c.Same
	case metastore.PublishFile:
		return c.Replaces != 0
	case metastore.PutObject:
		return !c.Dir && !c.IfAbsent
	}
	return false
}
