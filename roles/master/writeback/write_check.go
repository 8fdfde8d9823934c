package writeback

import (
	"context"
	"maps"
	"path"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
)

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
//   - about each change, while the mount is doubted: from the start of [Log.CheckWrites] until the store accepts a write at the mount's top.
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

func (l *Log) writeCheckOf(m metastore.Mount) *writeCheck {
	entry, found := l.writeChecks.Load(m.ID)
	if !found {
		entry, _ = l.writeChecks.LoadOrStore(m.ID, &writeCheck{turn: make(chan struct{}, 1), accepted: map[string]time.Time{}})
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
func (l *Log) ask(ctx context.Context, c *writeCheck, m metastore.Mount, file string) (refusal error) {
	dir := path.Dir(file)
	if c.accepts(dir, time.Now()) {
		return nil
	}
	if c.refusal.dir == dir && time.Now().Before(c.refusal.until) {
		return c.refusal.err
	}
	_ = l.use(m, func(s store) error { // one that cannot be opened has refused nothing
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
		if l.Store.Parked(m.ID, metastore.Refused) == 0 { // a change that is refused later outdates this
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
func (l *Log) checkWrite(ctx context.Context, m metastore.Mount, change Change) error {
	if !change.Repeated && isEdit(change.Command(change.Header)) {
		if refusal, _ := l.editRefusal(ctx, m, change.Path); refusal != nil {
			return errorf(change.Path, syscall.EACCES, "cannot change %s in the under file system: %v", change.Path, refusal)
		}
	}
	parked, doubted := l.Store.Parked(m.ID, metastore.Refused) > 0, l.writeCheckOf(m).doubted.Load()
	if !parked && !doubted || change.Repeated {
		return nil
	}
	file, writes := change.Path, change.Adds
	switch change.Command(change.Header).(type) {
	case metastore.PublishFile:
		writes = true
	case metastore.CreateDirectory, metastore.SetAttribute: // keys may be limited to this very directory
		if r, _ := l.Store.Resolve(file); r.Inode == nil || r.Inode.Dir {
			file = path.Join(file, ufs.WriteCheckName)
		}
	}
	if !doubted && (!writes || change.Wait) { // a caller that waits gets the store's own answer
		return nil
	}
	refusal, err := l.refusalOf(ctx, m, file)
	if refusal != nil {
		return errorf(change.Path, syscall.EACCES, "cannot write %s: the under file system refuses writes: %v", change.Path, refusal)
	}
	return err
}

// refusalOf asks the store about a file. One that is pending is never refused: the store may be about to get its truncation, or an empty file,
// and must then get the bytes that followed.
func (l *Log) refusalOf(ctx context.Context, m metastore.Mount, file string) (refusal, err error) {
	if r, _ := l.Store.Resolve(file); stopped(m) != nil || r.Inode != nil && !r.Inode.Dir && r.Inode.Persistence != metastore.Persisted {
		return nil, nil
	}
	c := l.writeCheckOf(m)
	end, err := c.begin(ctx, m)
	if err != nil {
		return nil, err
	}
	defer end()
	return l.ask(ctx, c, m, file), nil
}

// CheckFile tells whether a write of a file would be refused, and whether that of any file in its mount may be.
func (l *Log) CheckFile(ctx context.Context, file string) (refusals []*clusterpb.WriteRefusal, doubted bool, err error) {
	m := l.Store.MountAt(file)
	refusal, doubted := l.editRefusal(ctx, m, file)
	if refusal == nil && (l.Store.Parked(m.ID, metastore.Refused) > 0 || l.writeCheckOf(m).doubted.Load()) {
		refusal, err = l.refusalOf(ctx, m, file)
		doubted = true
	}
	if refusal != nil {
		refusals = append(refusals, &clusterpb.WriteRefusal{Mount: m.Path, Reason: refusal.Error()})
	}
	return refusals, doubted, err
}

// CheckWrites returns those of the writable mounts at and below a path whose stores refuse a write at their top. A store that has accepted
// one is asked again only with other options, or while it refuses a change.
func (l *Log) CheckWrites(ctx context.Context, at string) (refusals []*clusterpb.WriteRefusal, err error) {
	for _, m := range l.Store.Mounts() {
		if stopped(m) != nil || !metastore.PathWithin(m.Path, at) && m.ID != l.Store.MountAt(at).ID {
			continue
		}
		c := l.writeCheckOf(m)
		end, err := c.begin(ctx, m)
		if err != nil {
			return nil, err
		}
		if !c.proved || l.Store.Parked(m.ID, metastore.Refused) > 0 {
			c.proved = false
			c.doubted.Store(true)
			delete(c.accepted, m.Path)
			if refusal := l.ask(ctx, c, m, path.Join(m.Path, ufs.WriteCheckName)); refusal != nil {
				refusals = append(refusals, &clusterpb.WriteRefusal{Mount: m.Path, Reason: refusal.Error()})
			}
		}
		end()
	}
	return refusals, nil
}
