package writeback

import (
	"context"
	"maps"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
)

// WriteChecks asks the stores whether they would refuse a change, before its writer is told that it has succeeded.
type WriteChecks struct {
	*stores
	byMount sync.Map // of a *writeCheck by the id of its mount
}

// How long the result of a check is believed.
const (
	acceptedFor = 10 * time.Second
	refusedFor  = time.Second // in the same directory
)

// mostAccepted bounds the directories that a [writeCheck] remembers.
const mostAccepted = 1024

// writeCheck keeps writers from piling up changes that a store will never take. It asks the store before a change is acknowledged:
//
//   - about each file that is made or written, while a change of the mount is parked as refused. One acceptance holds for the whole mount.
//   - about each change, while the mount is doubted: from the start of [WriteChecks.CheckWrites] until the store accepts a write at the mount's top.
//     An acceptance holds for its directory and those below.
//
// So writes work again as soon as the keys do, and in other directories if only some are denied.
type writeCheck struct {
	doubted atomic.Bool
	turn    chan struct{} // full during a check: many writers share one. It guards the rest

	options  map[string]string    // of the mount, when the following was found
	proved   bool                 // the store has accepted a write at the top
	accepted map[string]time.Time // until when, by directory
	refusal  struct {
		dir   string
		until time.Time
		err   error
	}
}

func (w *WriteChecks) of(m metastore.Mount) *writeCheck {
	entry, found := w.byMount.Load(m.ID)
	if !found {
		entry, _ = w.byMount.LoadOrStore(m.ID, &writeCheck{turn: make(chan struct{}, 1), accepted: map[string]time.Time{}})
	}
	return entry.(*writeCheck)
}

// begin waits for the turn. What is known of other keys is forgotten.
func (c *writeCheck) begin(ctx context.Context, m metastore.Mount) (end func(), err error) {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if !maps.Equal(c.options, m.Options) {
		c.options, c.proved, c.refusal.until = m.Options, false, time.Time{}
		clear(c.accepted)
	}
	return func() { <-c.turn }, nil
}

func (c *writeCheck) accepts(dir string, now time.Time) bool {
	for !now.Before(c.accepted[dir]) {
		if dir == path.Dir(dir) {
			return false
		}
		dir = path.Dir(dir)
	}
	return true
}

// ask returns the store's refusal of a file. The caller has the turn.
func (w *WriteChecks) ask(ctx context.Context, c *writeCheck, m metastore.Mount, file string) (refusal error) {
	dir := path.Dir(file)
	if c.accepts(dir, time.Now()) {
		return nil
	}
	if c.refusal.dir == dir && time.Now().Before(c.refusal.until) {
		return c.refusal.err
	}
	_ = w.use(m, func(s store) error { // one that cannot be opened has refused nothing
		refusal = ufs.CheckWritable(ctx, s.plain, nameIn(m, file))
		return nil
	})
	if refusal != nil {
		c.refusal.dir, c.refusal.until, c.refusal.err = dir, time.Now().Add(refusedFor), ufs.WithoutPath(refusal)
		return c.refusal.err
	}
	if dir == m.Path {
		c.proved = true
		c.doubted.Store(false)
	}
	if !c.doubted.Load() {
		if w.Store.Parked(m.ID, metastore.Refused) == 0 { // a change that is refused later outdates this
			return nil
		}
		dir = m.Path
	}
	if len(c.accepted) >= mostAccepted {
		clear(c.accepted)
	}
	c.accepted[dir] = time.Now().Add(acceptedFor)
	return nil
}

// checkWrite returns EACCES if the store of a mount is known to refuse a change.
func (w *WriteChecks) checkWrite(ctx context.Context, m metastore.Mount, change Change) error {
	if !change.Repeated && isEdit(change.Command(change.Header)) {
		if refusal, _ := w.editRefusal(ctx, m, change.Path); refusal != nil {
			return errorf(change.Path, syscall.EACCES, "cannot change %s in the under file system: %v", change.Path, refusal)
		}
	}
	parked, doubted := w.Store.Parked(m.ID, metastore.Refused) > 0, w.of(m).doubted.Load()
	if !parked && !doubted || change.Repeated {
		return nil
	}
	file, writes := change.Path, change.Adds
	switch change.Command(change.Header).(type) {
	case metastore.PublishFile:
		writes = true
	case metastore.CreateDirectory, metastore.SetAttribute: // keys may be limited to this very directory
		if r, _ := w.Store.Resolve(file); r.Inode == nil || r.Inode.Dir {
			file = path.Join(file, ufs.WriteCheckName)
		}
	}
	if !doubted && (!writes || change.Wait) { // a caller that waits gets the store's own answer
		return nil
	}
	refusal, err := w.refusalOf(ctx, m, file)
	if refusal != nil {
		return errorf(change.Path, syscall.EACCES, "cannot write %s: the under file system refuses writes: %v", change.Path, refusal)
	}
	return err
}

// refusalOf asks the store about a file. One that is pending is never refused: the store may be about to get its truncation, or an empty file,
// and must then get the bytes that followed.
func (w *WriteChecks) refusalOf(ctx context.Context, m metastore.Mount, file string) (refusal, err error) {
	if r, _ := w.Store.Resolve(file); stopped(m) != nil || r.Inode != nil && !r.Inode.Dir && r.Inode.Persistence != metastore.Persisted {
		return nil, nil
	}
	c := w.of(m)
	end, err := c.begin(ctx, m)
	if err != nil {
		return nil, err
	}
	defer end()
	return w.ask(ctx, c, m, file), nil
}

// CheckFile tells whether a write of a file would be refused, and whether that of any file in its mount may be.
func (w *WriteChecks) CheckFile(ctx context.Context, file string) (refusals []*clusterpb.WriteRefusal, doubted bool, err error) {
	m := w.Store.MountAt(file)
	refusal, doubted := w.editRefusal(ctx, m, file)
	if refusal == nil && (w.Store.Parked(m.ID, metastore.Refused) > 0 || w.of(m).doubted.Load()) {
		refusal, err = w.refusalOf(ctx, m, file)
		doubted = true
	}
	if refusal != nil {
		refusals = append(refusals, &clusterpb.WriteRefusal{Mount: m.Path, Reason: refusal.Error()})
	}
	return refusals, doubted, err
}

// CheckWrites returns those of the writable mounts at and below a path whose stores refuse a write at their top. A store that has accepted
// one is asked again only with other options, or while it refuses a change.
func (w *WriteChecks) CheckWrites(ctx context.Context, at string) (refusals []*clusterpb.WriteRefusal, err error) {
	for _, m := range w.Store.Mounts() {
		if stopped(m) != nil || !metastore.PathWithin(m.Path, at) && m.ID != w.Store.MountAt(at).ID {
			continue
		}
		c := w.of(m)
		end, err := c.begin(ctx, m)
		if err != nil {
			return nil, err
		}
		if !c.proved || w.Store.Parked(m.ID, metastore.Refused) > 0 {
			c.proved = false
			c.doubted.Store(true)
			delete(c.accepted, m.Path)
			if refusal := w.ask(ctx, c, m, path.Join(m.Path, ufs.WriteCheckName)); refusal != nil {
				refusals = append(refusals, &clusterpb.WriteRefusal{Mount: m.Path, Reason: refusal.Error()})
			}
		}
		end()
	}
	return refusals, nil
}

// editCheckLimit is how long a writer waits to hear whether a store would refuse its edit. One that is slower refuses it later.
const editCheckLimit = time.Second

// editRefusal asks a store whether it would refuse an edit of the stored file at a path. possible says that it refuses some edits.
func (w *WriteChecks) editRefusal(ctx context.Context, m metastore.Mount, path string) (refusal error, possible bool) {
	_ = w.use(m, func(s store) error { // one that cannot be opened has refused nothing
		checker, able := s.plain.(ufs.EditChecker)
		possible = able && checker.RefusesEdits()
		return nil
	})
	if !possible || stopped(m) != nil {
		return nil, false
	}
	if r, _ := w.Store.Resolve(path); r.Inode == nil || r.Inode.Dir || r.Inode.Persistence != metastore.Persisted || r.Pending {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, editCheckLimit)
	defer cancel()
	answer := make(chan error, 1)
	go func() { // no context ends a call to a folder that hangs
		answer <- w.use(m, func(s store) error { return s.plain.(ufs.EditChecker).CheckEdit(ctx, nameIn(m, path)) })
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

// headersWithin is how long a bucket may take to judge the headers of a file. After that the file is accepted, as during any outage.
const headersWithin = 2 * time.Second

// CheckHeaders returns the refusal that a file with a description would meet in its bucket.
func (w *WriteChecks) CheckHeaders(ctx context.Context, file string, d *clusterpb.ObjectDescription) error {
	m, h := w.Store.MountAt(file), headersIn(d)
	if m.ID == 0 || h == nil || stopped(m) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), headersWithin)
	defer cancel()
	var refusal error
	_ = w.use(m, func(s store) error { // one that cannot be opened has refused nothing
		if bucket, is := s.plain.(interface {
			CheckHeaders(context.Context, string, ufs.Headers) error
		}); is {
			refusal = bucket.CheckHeaders(ctx, nameIn(m, file), *h)
		}
		return nil
	})
	if refusal == nil {
		return nil
	}
	errno := ufs.Errno(refusal)
	if errno == syscall.EACCES { // of the mount's keys, not of the caller
		errno = syscall.EPERM
	} else if errno != syscall.EOPNOTSUPP {
		errno = syscall.EINVAL
	}
	return errorf(file, errno, "cannot store %s with these tags and headers: %v", file, ufs.WithoutPath(refusal))
}
