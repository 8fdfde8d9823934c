package writeback

import (
	"context"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// perform makes the requests for claimed tasks, which are of one lane, and leaves in each what came of it.
func (t *try) perform(s store, tasks []*task) {
	t.log.noteStore(t.mount.ID, s)
	k := tasks[0]
	if k.Doubted {
		k.err = t.findOut(s, k)
		return
	}
	switch k.Kind {
	case metastore.Remove:
		t.remove(s, tasks)
	case metastore.Put:
		k.err = t.put(s, k)
	case metastore.Mkdir:
		k.err = t.mkdir(s, k)
	case metastore.Move:
		k.err = t.move(s, k)
	case metastore.RemoveTree:
		k.err = t.removeTree(s, k)
	case metastore.Attributes:
		k.err = t.setAttributes(s, k)
	case metastore.Upload, metastore.Look:
		k.err = t.tidy(s, k)
	}
}

// modeOf is the mode that a store gets. A process that is not root must keep the rights that its later work needs.
func modeOf(r *metastore.Record) fs.FileMode {
	mode := fs.FileMode(r.Mode).Perm()
	switch {
	case os.Geteuid() == 0:
		return mode
	case r.Dir:
		return mode | 0o700
	}
	return mode | 0o400
}

func ownerOf(r *metastore.Record) ufs.Owner { return ufs.Owner{User: r.Owner, Group: r.Group} }

func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func object(name string, s metastore.Stored) ufs.Object {
	return ufs.Object{Name: name, Version: ufs.Version(s.Version)}
}

// usualDirMode is what a directory gets whose store tells no mode.
const usualDirMode = 0o755

func (t *try) mkdir(s store, k *task) error {
	if err := t.confirm(k); err != nil {
		return err
	}
	if k.Over.Version != "" { // an operator has decided against the file that had the name
		if err := s.RemoveFiles(t.ctx, []ufs.Object{object(k.Name, k.Over)})[0]; err != nil && !k.repeated {
			return err
		}
	}
	if t.implied(s, k) {
		return nil
	}
	if c := s.chowner(); c != nil {
		return c.PutDirFor(t.ctx, k.Name, modeOf(k.Record), ownerOf(k.Record))
	}
	a := t.attributes(s, k)
	if a == nil {
		return s.PutDir(t.ctx, k.Name, modeOf(k.Record))
	}
	info, err := s.keeper().PutDirWith(t.ctx, k.Name, *a)
	k.noteDescribed(info)
	if info.Described.IsZero() && (a.Mode != usualDirMode || len(a.Xattr) > 0) { // the store has dropped them
		k.settled.Described = metastore.NamespaceOnly
	}
	return err
}

// refusalsToLeave is how often a store has to refuse to cancel an upload before that is left there: for about a quarter of an hour.
const refusalsToLeave = 20

// tidy cancels the upload of a record that changes nothing. A Look ends when the store answers again.
func (t *try) tidy(s store, k *task) error {
	if k.Kind == metastore.Upload {
		switch err := t.abort(s, k); {
		case err == nil:
		case judge(k.Record, err) == passing || k.failures < refusalsToLeave:
			return err
		default:
			t.Logger.Warn("cannot cancel an upload; its parts stay in the under file system", "mount", t.mount.Path, "name", k.Name, "err", err)
		}
	}
	if k.Kind == metastore.Look {
		if _, err := s.plain.Stat(t.ctx, k.Name); err != nil && ufs.Errno(err) != syscall.ENOENT && judge(k.Record, err) == passing {
			return err
		}
	}
	k.settled.Stale = k.Kind == metastore.Look || k.Receipt != "" // a completion that failed may have happened
	return nil
}

// progress is the Step of work on a directory: it goes on only while this master leads.
func (t *try) progress(k *task) ufs.Step {
	return func(done int) error {
		t.log.mu.Lock()
		if e := t.log.mu.entries[k.Seq]; e != nil {
			e.done = done
		}
		t.log.mu.Unlock()
		return t.confirm(k)
	}
}

func (t *try) move(s store, k *task) error {
	if err := t.checkLinks(s, k); err != nil {
		return err
	}
	if k.Dir {
		if err := t.recheckKnown(s, k); err != nil {
			return err
		}
	}
	switch {
	case k.Copied:
		kept, err := s.RemoveMoved(t.ctx, k.From, k.Name, t.progress(k))
		k.settled.Stale = kept > 0 // others have put them there
		return err
	case k.Dir:
		return t.moveDir(s, k)
	case k.Source.Version == "": // the put before it was dropped
		k.settled.Kind = metastore.Drop
		return nil
	}
	if err := t.confirm(k); err != nil {
		return err
	}
	info, err := s.MoveFile(t.ctx, object(k.From, k.Source), object(k.Name, k.Over))
	k.settled.Version, k.settled.Copied = string(info.Version), s.Copies()
	if s.keeper() != nil {
		k.noteDescribed(info)
	}
	return err
}

func (t *try) moveDir(s store, k *task) error {
	if k.Restored {
		if err := t.verify(s, k); err != nil {
			return err
		}
	}
	if s.Copies() && k.first && !k.Unchecked { // later, what is there may be this move's own work
		if err := wantEmpty(t.ctx, s.plain, k.Name); err != nil {
			return err
		}
	}
	if err := t.confirm(k); err != nil {
		return err
	}
	k.settled.Copied = s.Copies()
	err := s.MoveDir(t.ctx, k.From, k.Name, t.progress(k))
	if ufs.Errno(err) == syscall.ENOENT && !ufs.Retryable(err) && s.Copies() && t.madeForKeys(k) { // none of them has arrived under the old name
		k.settled.Stale = true // or another program has removed them
		return s.PutDir(t.ctx, k.Name, modeOf(k.Record))
	}
	return err
}

// wantEmpty is EEXIST if the store has anything in a directory.
func wantEmpty(ctx context.Context, u ufs.UFS, dir string) error {
	for info, err := range u.List(ctx, dir) {
		if err == nil {
			var gone bool
			if gone, err = goneAlready(ctx, u, dir, info); gone {
				continue
			}
		}
		switch ufs.Errno(err) {
		case 0, syscall.ENOTDIR:
			return syscall.EEXIST
		case syscall.ENOENT:
			return nil
		}
		return err
	}
	return nil
}

// goneAlready reports whether an entry of a directory is listed only because the store lists late.
func goneAlready(ctx context.Context, u ufs.UFS, dir string, info ufs.Info) (bool, error) {
	late, able := u.(ufs.LateLister)
	if !able || !late.ListsLate() || info.Omitted != nil {
		return false, nil
	}
	there, err := late.Exists(ctx, path.Join(dir, info.Name), info.Dir)
	return !there && err == nil, err
}

// verify is nil if a directory that a backup of an older format was about to move has nothing but the versions that the backup knows.
// Such a move has always gone on after a restore.
func (t *try) verify(s store, k *task) error {
	changed := judged{errorf(k.From, syscall.ESTALE, "it comes from a backup, and the under file system has changed since"), unverified}
	var files int64
	for info, err := range below(t.ctx, s.plain, k.From) {
		if err != nil {
			return err
		}
		if info.Dir {
			continue
		}
		_, version, err := t.Store.StoredBelow(k.File, info.Name)
		if err != nil {
			return err
		}
		if files++; ufs.Version(version) != info.Version || info.Omitted != nil {
			return changed
		}
	}
	if files == 0 {
		return changed
	}
	return nil
}

// checkLinks returns a conflict if a change would pass through a symbolic link that the namespace takes for a plain directory or file.
// Whoever asked for the change could not know where it leads.
func (t *try) checkLinks(s store, k *task) error {
	follower, able := s.plain.(ufs.LinkFollower)
	if !able {
		return nil
	}
	paths := t.Store.PathsOf(k.Record)
	name, now := ufs.Parent(k.Name), path.Dir(paths[0])
	switch k.Kind {
	case metastore.Move:
		name, now = ufs.Parent(k.From), path.Dir(paths[1])
	case metastore.Attributes:
		name, now = k.Name, paths[0]
	}
	link, err := follower.DeepestLink(t.ctx, name)
	if err != nil || link == "" || k.Kind == metastore.Move && metastore.PathWithin(k.Name, link) {
		return err
	}
	for ; len(name) > len(link); name = ufs.Parent(name) { // later renames may have given the link another path
		now = path.Dir(now)
	}
	if known, _ := t.Store.FollowedLinkAt(now); known == now {
		return nil
	}
	t.log.learnLink(t.mount, now)
	return errorf(paths[0], syscall.ESTALE, "%s is a symbolic link in the under file system, and the change of %s does not follow it", now, paths[0])
}

// linkTries bounds the loads of a link. One does nothing if it meets the repetition of the change that has failed.
const linkTries = 5

// learnLink has the namespace load a link, once the changes behind it are over.
func (l *Log) learnLink(m metastore.Mount, link string) {
	if _, running := l.newLinks.LoadOrStore(link, true); running || l.SyncPath == nil {
		return
	}
	l.running.Go(func() {
		defer l.newLinks.Delete(link)
		over := func(uint64) (bool, error) { return l.Store.LastTouching(m.ID, nameIn(m, link)) == 0, nil }
		for range linkTries {
			if l.until(l.ctx, over) != nil {
				return
			}
			_ = l.SyncPath(l.ctx, link) // or the next refresh does
			if known, _ := l.Store.FollowedLinkAt(link); known == link {
				return
			}
		}
	})
}

// linkVersion returns the version of a symbolic link itself, or "" if the name is none.
func (t *try) linkVersion(s store, name string) (ufs.Version, error) {
	follower, able := s.plain.(ufs.LinkFollower)
	if !able {
		return "", nil
	}
	link, err := follower.ReadLink(t.ctx, name)
	if errno := ufs.Errno(err); errno == syscall.EINVAL || errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		err = nil
	}
	return link.Version, err
}
