package metasync

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

const listPage = diff.PageSize

// Tries is how often a look into an under file system is repeated because the namespace changed meanwhile.
const Tries = 8

// Stat resolves p, after a look into the under file system where that is needed.
func (l *Syncer) Stat(ctx context.Context, p string, max MaxAge) (metastore.Resolution, error) {
	since := max.since(time.Now())
	asked, held := "", false
	l.Uses.Touch(ctx, path.Dir(path.Clean(p)))
	for {
		r, err := l.store.Resolve(p)
		if err != nil {
			return r, err
		}
		what := l.needOf(r, max)
		if what == upToDate && max.in(r.Mount) > 0 && l.atStart.unchecked(r) {
			what = syncInode
		}
		target := what.target(r)
		// Each turn looks up one more component of the path, or learns that it is not there.
		if what == upToDate || len(target) <= len(asked) {
			return r, nil
		}
		if !held { // the directories that each turn relies on
			held = true
			defer l.Uses.Hold(ctx, path.Dir(r.Path), UseAncestors)()
			continue
		}
		if what == syncMissing && l.loadIfWanted(ctx, r, path.Base(target)) {
			continue
		}
		if asked = target; what == syncMissing {
			l.lookingUp(r, path.Base(target), max)
		}
		enough := func(r metastore.Resolution) bool { return max > 0 && decideStat(r, AnyAge, l.now()) == upToDate }
		err = l.sources.Await(ctx, r.Mount, enough(r), func(ctx context.Context) error {
			found := func() bool {
				now, _ := l.store.Resolve(target)
				return max != 0 && what == syncMissing && now.Inode != nil
			}
			return l.shareUnless(ctx, "stat "+target, since, found, func(ctx context.Context) error { return l.SyncPath(ctx, target) })
		})
		if max > 0 && sources.OutOfReach(err) {
			return l.lastKnown(p, err, enough)
		}
		if err != nil {
			return r, err
		}
		if what == syncInode && l.atStart.unchecked(r) {
			l.atStart.checked.Store(r.Inode.ID, true)
		}
	}
}

// lastKnown resolves p without its source, which has failed with err, if enough is known of it. A cache is of most use then. Callers that
// ask for the present state do not come here.
func (l *Syncer) lastKnown(p string, err error, enough func(metastore.Resolution) bool) (metastore.Resolution, error) {
	r, failed := l.store.Resolve(p)
	if failed != nil || enough(r) {
		return r, failed
	}
	return r, err
}

var errAnswered = errors.New("an earlier look has answered")

// shareUnless shares the answer to key among those who ask at the same time. The look itself goes on when they have left, as long as this
// master leads. There is none if one that has ended since the caller decided has answered it.
func (l *Syncer) shareUnless(ctx context.Context, key string, since time.Time, answered func() bool, do func(context.Context) error) error {
	for {
		err := l.shareOnce(ctx, key, since, func(ctx context.Context) error {
			if answered() {
				return errAnswered
			}
			return do(ctx)
		})
		switch {
		case err == errAnswered && answered():
			return nil
		case err != errAnswered: // which was an answer to another caller
			return err
		}
	}
}

func (l *Syncer) shareOnce(ctx context.Context, key string, since time.Time, do func(context.Context) error) error {
	leading, err := l.leader.TermContext()
	if err != nil {
		return err
	}
	return l.flights.do(ctx, key, since, l.leader.Go, func() error {
		err := do(leading)
		if err != nil && leading.Err() != nil {
			return l.leader.NotLeader()
		}
		return err
	})
}

// SyncPath looks up one path in the under file system and tells the namespace what is there.
func (l *Syncer) SyncPath(ctx context.Context, target string) error {
	return l.syncPath(ctx, target, false)
}

// syncPath in the background writes only a difference.
func (l *Syncer) syncPath(ctx context.Context, target string, background bool) error {
	for range Tries {
		succeeded := l.overtake(target)
		err := l.trySyncPath(ctx, target, background)
		if err == nil {
			succeeded()
		}
		if !Outdated(err) {
			return err
		}
	}
	return ChangesTooOften("stat", target)
}

func (l *Syncer) trySyncPath(ctx context.Context, target string, background bool) error {
	look, err := l.leader.Look(ctx, path.Dir(target))
	if err != nil {
		return err
	}
	defer look.End()
	parent, err := l.store.Resolve(path.Dir(target))
	if err != nil || parent.Inode == nil {
		return err
	}
	before, err := l.store.Resolve(target)
	if err != nil {
		return err
	}
	src, err := l.sources.Get(parent.Mount)
	if err != nil {
		return err
	}
	name := path.Base(target)
	l.misses.take(target) // this lookup replaces it, even if it fails
	var info ufs.Info
	began := time.Now()
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
		if info, err = u.Stat(ctx, path.Join(parent.Rel, name)); err != nil {
			return err
		}
		info.Name = name
		if before.Inode != nil {
			if err := l.keepUnchanged(ctx, look, u, parent, info, &comparisons{}); err != nil {
				return err
			}
		}
		found := []ufs.Info{info}
		err := l.describe(ctx, u, description{dir: parent, began: began, lookup: !background}, found)
		if info = found[0]; err == nil {
			err = info.Omitted
		}
		return err
	})
	load := metastore.LoadEntries{Header: l.leader.Header()}
	switch {
	case err == nil && background && (diff.Rules{Mount: parent.Mount}).Judge(diff.Pair{Listed: &info, Stored: before.Inode}) == diff.Same:
	case err == nil:
		load.Entries = []metastore.Entry{diff.EntryOf(info)}
	case metastore.ErrnoOf(err) != syscall.ENOENT && metastore.ErrnoOf(err) != syscall.ENOTDIR:
		return err
	case before.Inode != nil && before.Inode.Persistence == metastore.Persisted:
		load.Gone = []metastore.Gone{{Name: name, ID: before.Inode.ID}}
	}
	if len(load.Entries)+len(load.Gone) == 0 {
		missed := err != nil && before.Inode == nil
		return look.Tell(ctx, func(settled func(string) bool) error { // which fails if it was looked for under an old name
			if missed && !settled(target) {
				l.misses.add(target, miss{dir: parent.Inode.ID, began: began})
			}
			return nil
		})
	}
	return l.LoadEntries(ctx, look, parent, load, target)
}

// LoadEntries brings entries of the directory r into the namespace, and tells mounts what they must forget: paths, if anything
// changed, and the directory with all its entries, unless all that happened is that names became known of which nobody
// can have seen a listing.
func (l *Syncer) LoadEntries(ctx context.Context, look *writeback.Look, r metastore.Resolution, c metastore.LoadEntries, paths ...string) error {
	c.Dir, c.DirID, c.BlockSize = r.Path, r.Inode.ID, l.blockSize
	if r.Mount.ReadOnly { // only changes depend on these marks
		for i := range c.Entries {
			c.Entries[i].FollowedLink, c.Entries[i].Archived = "", false
		}
	}
	if err := look.Confirm(ctx, r, &c); err != nil {
		return err
	}
	c.Gone = l.leader.WithoutWritten(ctx, c.Dir, c.Gone)
	var result *metastore.Result
	err := look.Tell(ctx, func(settled func(string) bool) (err error) {
		c.Entries = slices.DeleteFunc(c.Entries, func(e metastore.Entry) bool { return settled(metastore.ChildPath(r.Path, e.Name)) })
		c.Gone = slices.DeleteFunc(c.Gone, func(g metastore.Gone) bool { return settled(metastore.ChildPath(r.Path, g.Name)) })
		l.prepareLoad(ctx, r, &c)
		c.OtherNames = (c.OtherNames || l.addsToNames(r, c.Entries)) && l.store.KeepsStatusTimes()
		result, err = l.leader.Propose(ctx, c)
		return err
	})
	if err != nil || result.Changed == 0 && !c.OtherNames {
		return err
	}
	touched := result.Inode.StatusTime != r.Inode.StatusTime
	if touched {
		l.names.drop(r.Inode.ID) // no older listing is shown with the new time
	}
	if touched || r.Inode.ChildrenLoaded || len(c.Gone) > 0 || len(result.Removed)+len(c.Retain) > 0 {
		paths = append(paths, r.Path)
	}
	l.leader.Push(paths)
	return nil
}

// prepareLoad has a command keep the rights and the readers of what it removes.
func (l *Syncer) prepareLoad(ctx context.Context, dir metastore.Resolution, c *metastore.LoadEntries) {
	if dir.Inode.Children > 0 {
		c.Retain = l.leader.MayBeRead(ctx, *c)
	}
	src, err := l.sources.Get(dir.Mount)
	c.SourceRights = err == nil && !src.Flat()
}

// Outdated says that the namespace refused what was seen, because the directory is not the one it was any more.
func Outdated(err error) bool {
	var refused *metastore.Error
	if !errors.As(err, &refused) {
		return false
	}
	errno := metastore.ErrnoOf(err)
	return errno == syscall.ESTALE || errno == syscall.ENOENT || errno == syscall.ENOTDIR
}

// ChangesTooOften is the error of a look that was overtaken again and again.
func ChangesTooOften(op, p string) error {
	return &metastore.Error{Text: fmt.Sprintf("Path %q keeps changing, try again.", p), Err: metastore.PathError(op, p, syscall.EAGAIN)}
}
