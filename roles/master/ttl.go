package master

import (
	"cmp"
	"context"
	"errors"
	"path"
	"sync"
	"syscall"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"

	"golang.org/x/sync/errgroup"
)

// Files of a namespace live for its time, counted from the last of: they were created, found in the under file system, or
// changed. The leader looks for those whose time is over; directories stay. A leader that was just chosen waits a while:
// workers have to find it before they can be told to free anything.

// expireFiles looks, every so often, for files whose time is over.
func (s *fileService) expireFiles(t *core.Term) {
	for wait := min(core.TTLFirstCheck, s.core.Options.TTLEvery); retry.Sleep(t.Ctx, wait); wait = s.core.Options.TTLEvery {
		for _, mount := range s.core.Store.Mounts() {
			if mount.Policy.TTL > 0 {
				s.expireNamespace(t.Ctx, mount)
			}
		}
		for _, one := range s.core.Settings.Current().List() {
			if one.GetTtlMs() > 0 {
				s.expirePath(t.Ctx, one)
			}
		}
	}
}

// ttlState is what becomes of a file now.
type ttlState int

const (
	ttlKeep ttlState = iota
	ttlWait          // its time is over, but it is being written, or brought into the under file system: then it is looked at again
	ttlExpired
)

// ttlStateOf decides. now is ms since 1970.
func ttlStateOf(n *metastore.Inode, p metastore.Policy, now int64) ttlState {
	over := expiryTime(n, p)
	switch {
	case p.TTL == 0 || over > now:
		return ttlKeep
	case !n.Completed || n.Persistence == metastore.ToBePersisted:
		return ttlWait
	case p.Action == metastore.ActionFree && n.Persistence != metastore.Persisted:
		return ttlKeep // what is cached is all there is of it
	case p.Action == metastore.ActionFree && over <= p.FreedUntil:
		return ttlKeep // it was freed, and is cached because somebody read it since
	}
	return ttlExpired
}

// expiryTime is when the time of a file is over, in ms since 1970.
func expiryTime(n *metastore.Inode, p metastore.Policy) int64 {
	return max(n.CreateTime, n.ModTime) + p.TTL
}

// ttlScan is one look through a namespace.
type ttlScan struct {
	*fileService
	mount  metastore.Mount
	path   string // for which the time was set; "": for the namespace, which is mount
	setter string // of the time of a path, if that is known
	now    int64  // ms since 1970

	waiting int64 // when the time of the first that waits was over; 0 if none does
	mu      struct {
		sync.Mutex
		gone, failed int // files
		last         error
	}
}

// count takes note of files that went, or of one that did not.
func (x *ttlScan) count(gone int, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.mu.gone += gone
	if err != nil {
		x.mu.failed++
		x.mu.last = err
	}
}

func (s *fileService) expireNamespace(ctx context.Context, mount metastore.Mount) {
	r, err := s.core.Store.Resolve(mount.Path)
	if err != nil || r.Inode == nil || r.Mount.ID != mount.ID {
		return // it was deleted meanwhile
	}
	x := &ttlScan{fileService: s, mount: mount, now: s.core.Now().UnixMilli()}
	ctx = core.ActingFor(ctx, s.core.Options.User) // only superusers set the time of a namespace
	err = x.scan(ctx, r.Inode.ID, r.Path)
	if err == nil {
		err = x.noteFreed(ctx)
	}
	if ctx.Err() != nil {
		return // the next leader looks, too
	}
	if err := errors.Join(err, x.mu.last); err != nil {
		s.core.Log.Warn("cannot expire some files", "namespace", mount.Path, "action", mount.Policy.Action, "failures", max(1, x.mu.failed), "err", err)
	}
	if x.mu.gone > 0 {
		s.core.Log.Info("files expired", "namespace", mount.Path, "action", mount.Policy.Action, "files", x.mu.gone)
	}
}

// scan goes through a directory and all below it but what is in deeper mounts, a page at a time.
func (x *ttlScan) scan(ctx context.Context, dir int64, p string) error {
	if err := x.core.Rights.Check(ctx, access.List, p); err != nil {
		x.count(0, err)
		return nil
	}
	for after := ""; ctx.Err() == nil; {
		children, err := x.core.Store.List(dir, after, core.ListPage)
		if metastore.ErrnoOf(err) == syscall.ENOENT || err == nil && len(children) == 0 {
			return ctx.Err() // it may have been removed meanwhile
		}
		if err != nil {
			return err
		}
		after = children[len(children)-1].Name
		var over []metastore.Inode
		for i := range children {
			n := &children[i]
			switch {
			case n.FollowedLink != "" && x.mount.Policy.Action != metastore.ActionFree: // its age and its files are those of its target
			case n.Dir && (n.MountID == 0 || x.path != ""):
				if err := x.scan(ctx, n.ID, metastore.ChildPath(p, n.Name)); err != nil {
					return err
				}
			case n.Dir, !x.governs(metastore.ChildPath(p, n.Name)):
			default:
				switch ttlStateOf(n, x.mount.Policy, x.now) {
				case ttlExpired:
					over = append(over, *n)
				case ttlWait:
					x.noteWaiting(expiryTime(n, x.mount.Policy))
				}
			}
		}
		if err := x.apply(ctx, p, over); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (x *ttlScan) noteWaiting(end int64) {
	if x.waiting == 0 || end < x.waiting {
		x.waiting = end
	}
}

// apply does to files of a directory what the namespace says.
func (x *ttlScan) apply(ctx context.Context, p string, files []metastore.Inode) error {
	if len(files) == 0 {
		return nil
	}
	if x.mount.Policy.Action == metastore.ActionFree {
		return x.free(ctx, p, files)
	}
	removals := new(errgroup.Group)
	removals.SetLimit(core.TTLRemovals)
	for i := range files {
		at := metastore.ChildPath(p, files[i].Name)
		removals.Go(func() error {
			removed, err := x.remove(ctx, at, files[i].ID)
			if removed {
				x.count(1, nil)
			} else {
				x.count(0, err)
			}
			return nil // others may go
		})
	}
	return removals.Wait()
}

// free frees those files of a directory that the user may.
func (x *ttlScan) free(ctx context.Context, p string, files []metastore.Inode) error {
	var ids []int64
	for i := range files {
		if err := x.core.Rights.Check(ctx, access.Free, metastore.ChildPath(p, files[i].Name)); err != nil {
			x.count(0, err)
			continue
		}
		if !x.core.Settings.PinnedElsewhere(&files[i], metastore.ChildPath(p, files[i].Name)) {
			ids = append(ids, files[i].ContentID())
		}
	}
	if len(ids) == 0 {
		return nil
	}
	err := x.core.Workers.FreeAndWait(ctx, p, ids)
	if err == nil {
		x.count(len(ids), nil)
	}
	return err
}

// remove removes a file, if it is still the one whose time is over. Before it removes anything from the under file system it
// looks whether somebody has changed it there: then its time begins anew.
func (x *ttlScan) remove(ctx context.Context, p string, id int64) (removed bool, err error) {
	c := metastore.Delete{Header: x.core.Header(), Path: p, IfID: id, GoosefsOnly: x.mount.Policy.Action == metastore.ActionDeleteOnlyGoosefs}
	if err := cmp.Or(x.core.CheckDiskSpace(), x.core.Rights.Check(ctx, access.Remove, p)); err != nil {
		return false, err
	}
	if !c.GoosefsOnly {
		if _, err := x.core.Metadata.Stat(ctx, p, 0); err != nil {
			return false, err
		}
	}
	if err := x.core.Expiries.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer x.core.Expiries.Release(1)
	if err := x.core.Confirm(ctx); err != nil { // somebody may have taken the promise back by now
		return false, err
	}
	r, err := x.core.Store.Resolve(p)
	if err != nil || r.Inode == nil || r.Inode.ID != id || !x.holds(r) || ttlStateOf(r.Inode, x.mount.Policy, x.now) != ttlExpired {
		return false, err // it was changed, removed or moved meanwhile, or another time was set
	}
	if err := x.core.Rights.Check(ctx, access.Remove, p); err != nil { // the look may have found another owner
		return false, err
	}
	err = x.core.Delete(ctx, c, true)
	if errno := metastore.ErrnoOf(err); errno == syscall.ENOENT || errno == syscall.ESTALE {
		return false, nil
	}
	return err == nil, err
}

// sameTTL says whether a namespace still is the one that it was, and says the same of how long files live.
func sameTTL(now, was metastore.Mount) bool {
	return now.ID == was.ID && now.Policy.TTL == was.Policy.TTL && now.Policy.Action == was.Policy.Action
}

// noteFreed has the namespace remember until when its files were freed, so that what somebody caches again afterwards stays.
// What waits is looked at again.
func (x *ttlScan) noteFreed(ctx context.Context) error {
	until := x.now
	if x.waiting != 0 {
		until = min(until, x.waiting-1)
	}
	if x.mount.Policy.Action != metastore.ActionFree || x.mu.gone == 0 || until <= x.mount.Policy.FreedUntil {
		return nil
	}
	if x.path != "" {
		return x.notePathFreed(ctx, until)
	}
	name, _ := x.mount.Namespace()
	_, err := x.core.Propose(ctx, metastore.SetNamespace{Header: x.core.Header(), Name: name, TTL: &x.mount.Policy.TTL, FreedUntil: &until})
	if errno := metastore.ErrnoOf(err); errno == syscall.ESTALE || errno == syscall.ENOENT {
		return nil // it was changed meanwhile, and is looked at again
	}
	return err
}

// A time to live that is set for a path holds for the files at and below it, in whatever mount they are, and goes before
// that of a namespace. Files expire with the rights of the user who has set it or, if that is not known, of the path's owner.

// expirePath looks for files whose time is over, below one path.
func (s *fileService) expirePath(ctx context.Context, set *clusterpb.PathSettings) {
	r, err := s.core.Store.Resolve(set.GetPath())
	if err != nil || r.Inode == nil {
		return // it was removed behind the masters' back
	}
	x := &ttlScan{fileService: s, mount: r.Mount, path: r.Path, setter: paths.SetterOf(set), now: s.core.Now().UnixMilli()}
	user := cmp.Or(x.setter, r.Inode.Owner)
	ctx = wire.WithLinkScope(core.ActingFor(ctx, user), path.Dir(r.Path))
	x.mount.Policy = metastore.Policy{TTL: set.GetTtlMs(), Action: metastore.TTLAction(set.GetTtlAction()), FreedUntil: set.GetFreedUntil()}
	if r.Inode.Dir {
		err = x.scan(ctx, r.Inode.ID, r.Path)
	} else if ttlStateOf(r.Inode, x.mount.Policy, x.now) == ttlExpired {
		err = x.apply(ctx, path.Dir(r.Path), []metastore.Inode{*r.Inode})
	}
	if err == nil {
		err = x.noteFreed(ctx)
	}
	if ctx.Err() != nil {
		return // the next leader looks, too
	}
	if err == nil {
		err = x.mu.last
	}
	if err != nil {
		s.core.Log.Warn("cannot expire some files", "path", r.Path, "user", user, "action", x.mount.Policy.Action, "failures", max(1, x.mu.failed), "err", err)
	}
	if x.mu.gone > 0 {
		s.core.Log.Info("files expired", "path", r.Path, "action", x.mount.Policy.Action, "files", x.mu.gone)
	}
}

// governs says whether the time that this scan is about is that of a file.
func (x *ttlScan) governs(p string) bool {
	set := x.core.Settings.Current().Of(p).TTL
	if x.path == "" {
		return set == nil
	}
	return set.GetPath() == x.path
}

// holds says whether the time still is what it was when the scan began.
func (x *ttlScan) holds(r metastore.Resolution) bool {
	if x.path == "" {
		return x.governs(r.Path) && sameTTL(r.Mount, x.mount)
	}
	set := x.core.Settings.Reread().Of(r.Path).TTL
	return set.GetPath() == x.path && set.GetTtlMs() == x.mount.Policy.TTL && metastore.TTLAction(set.GetTtlAction()) == x.mount.Policy.Action &&
		paths.SetterOf(set) == x.setter
}

func (x *ttlScan) notePathFreed(ctx context.Context, until int64) error {
	return x.core.Settings.Change(ctx, func(s paths.Settings) (paths.Settings, bool, error) {
		s, changed := s.Freed(x.path, until)
		return s, changed, nil
	})
}
