package metasync

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

const listPage = diffPage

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
	case err == nil && background && (diffRules{Mount: parent.Mount}).Judge(entryPair{Listed: &info, Stored: before.Inode}) == entrySame:
	case err == nil:
		load.Entries = []metastore.Entry{EntryOf(info)}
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

// flights lets everybody who asks the same at the same time share one answer, as long as it is young enough for them:
// who asks for the present state is not given what was seen before. At most one flight per key is under way and one
// waits, however many ask.
type flights struct {
	mu struct {
		sync.Mutex
		running, waiting map[string]*flight
	}
}

// flight is one question on its way.
type flight struct {
	began time.Time // zero: not yet
	done  chan struct{}
	err   error // once done
}

func newFlights() *flights {
	f := &flights{}
	f.mu.running = make(map[string]*flight)
	f.mu.waiting = make(map[string]*flight)
	return f
}

// do asks, by way of run, or shares the answer of somebody who asks the same and began no earlier than since. spawn
// starts a goroutine. A flight goes on when those who wait for it have left.
func (f *flights) do(ctx context.Context, key string, since time.Time, spawn func(func()), run func() error) error {
	mine := f.join(key, since, spawn, run)
	select {
	case <-mine.done:
		return mine.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *flights) join(key string, since time.Time, spawn func(func()), run func() error) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.mu.running[key]
	switch {
	case now == nil:
		now = &flight{done: make(chan struct{})}
		now.began = time.Now()
		f.mu.running[key] = now
		spawn(func() { f.fly(key, now, run) })
	case now.began.Before(since):
		if now = f.mu.waiting[key]; now == nil {
			now = &flight{done: make(chan struct{})}
			f.mu.waiting[key] = now
		}
	}
	return now
}

// fly runs the flight, and then the one that waits behind it. Who asks after the answer was given does not share it.
func (f *flights) fly(key string, now *flight, run func() error) {
	for now != nil {
		now.err = run()
		next := f.next(key)
		close(now.done)
		now = next
	}
}

// next starts the flight that waits behind the one that ended.
func (f *flights) next(key string) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.mu.waiting[key]
	delete(f.mu.waiting, key)
	if next == nil {
		delete(f.mu.running, key)
		return nil
	}
	next.began = time.Now()
	f.mu.running[key] = next
	return next
}

// underWay reports whether a flight of any of the keys is running.
func (f *flights) underWay(keys ...string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(keys, func(key string) bool { return f.mu.running[key] != nil })
}

const (
	missFor    = MaxAge(time.Second) // at most, from the beginning of its lookup
	mostMisses = 10_000
)

// miss is a lookup that has found nothing in the source.
type miss struct {
	dir   int64 // the id of the directory that lacks the name
	began time.Time
}

// holds reports whether the miss answers a caller who allows an age, and has found the name missing from a directory.
func (m miss) holds(dir int64, max MaxAge, now time.Time) bool {
	if max < 0 || max > missFor {
		max = missFor
	}
	return m.dir == dir && m.began.After(max.since(now))
}

// misses has the latest ones by path. It forgets all when it is full. The zero value is empty.
type misses struct {
	mu     sync.Mutex
	byPath map[string]miss
}

func (s *misses) add(p string, m miss) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPath == nil || len(s.byPath) >= mostMisses {
		s.byPath = map[string]miss{}
	}
	s.byPath[p] = m
}

// take removes the miss of a path, and returns it. Without one, that is the zero value, which never holds.
func (s *misses) take(p string) miss {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.byPath[p]
	delete(s.byPath, p)
	return m
}

// drop removes the misses of a path and of the directories above it.
func (s *misses) drop(p string) {
	for ; len(p) > 1; p = path.Dir(p) {
		s.take(p)
	}
}

// StatNew is [Syncer.Stat] for a name that the caller is about to add. A kernel looks that up first, so a lookup that has just missed is
// not repeated. Each miss serves once.
//
// Another program may have written the name since, as it may after a listing. So the change must be one that write-back stores only if the
// name is free. Plain lookups never use a miss: programs poll for what others write.
func (l *Syncer) StatNew(ctx context.Context, p string, max MaxAge) (metastore.Resolution, error) {
	l.Uses.Touch(ctx, path.Dir(path.Clean(p)))
	r, err := l.store.Resolve(p)
	if err != nil || l.needOf(r, max) != syncMissing {
		return l.Stat(ctx, p, max)
	}
	target := syncMissing.target(r)
	last, listed := l.misses.take(target), l.names.get(r.Deepest.ID).contains(path.Base(target))
	if listed || !last.holds(r.Deepest.ID, max, time.Now()) {
		return l.Stat(ctx, p, max)
	}
	return r, nil
}

// Unfollow replaces a followed link by the link itself, for a change of its name. It returns what the path is then. The next comparison
// with the source follows the link again. One with pending changes behind it stays as it is.
func (l *Syncer) Unfollow(ctx context.Context, r metastore.Resolution) (metastore.Resolution, error) {
	if r.Inode == nil || r.Inode.FollowedLink == "" {
		return r, nil
	}
	for range Tries {
		switch err := l.tryUnfollow(ctx, r.Path); {
		case err == nil:
			return l.store.Resolve(r.Path)
		case !Outdated(err):
			return r, err
		}
	}
	return r, ChangesTooOften("readlink", r.Path)
}

func (l *Syncer) tryUnfollow(ctx context.Context, p string) error {
	look, err := l.leader.Look(ctx, path.Dir(p))
	if err != nil {
		return err
	}
	defer look.End()
	parent, err := l.store.Resolve(path.Dir(p))
	if err != nil || parent.Inode == nil {
		return err
	}
	src, err := l.sources.Get(parent.Mount)
	if err != nil {
		return err
	}
	var link ufs.Info
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) (err error) {
		if follower, able := u.(ufs.LinkFollower); able {
			link, err = follower.ReadLink(ctx, path.Join(parent.Rel, path.Base(p)))
		}
		return err
	})
	switch errno := metastore.ErrnoOf(err); {
	case errno == syscall.EINVAL:
		return metastore.NewError("readlink", p, syscall.EBUSY, "%s is no longer a symbolic link in the under file system; to see what it is, run: goosefs fs ls -f %s", p, path.Dir(p))
	case errno == syscall.ENOENT || errno == syscall.ENOTDIR:
		return nil // the change finds that out, as for any other name
	case err != nil || link.Attributes == nil:
		return err
	}
	link.Described = time.Now()
	return l.LoadEntries(ctx, look, parent, metastore.LoadEntries{Header: l.leader.Header(), Entries: []metastore.Entry{EntryOf(link)}}, p)
}
