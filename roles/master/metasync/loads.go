package metasync

import (
	"context"
	"slices"
	"sync"
	"time"

	"goosefs/ufs"
)

const (
	// linger is how long a load waits for its next reader. Clients come back for each page.
	linger = 10 * time.Second
	// retryLinger is the same after a reader of a whole directory has given up. It has no cursor, so a new load would begin at the first name.
	retryLinger = time.Minute
)

// progress is how far a load has come. Its slices do not change.
type progress struct {
	began time.Time // zero: it waits for an earlier load
	pages int       // that have been applied, but for the last. The attributes of their files count as further pages
	done  bool
	err   error

	upTo   string   // the namespace has all names up to this one, or in a tree all paths
	except []string // but these are in doubt

	// Of a directory:
	fromStart bool      // the source cannot begin at a name, so the load serves all readers
	omitted   string    // the summary of what is not shown so far
	names     *nameList // it keeps only the names, and does not load them

	// Of a tree:
	lastPage string       // where the last page began
	open     []openFolder // the directories that it is in
}

type openFolder struct {
	rel        string
	own, below int
}

// load is a listing that its readers share, and that goes only as far as they want. After each page it pauses until somebody wants another.
// It ends when nobody has waited for it, and it has made no progress, for its linger time, or earlier if memory is short.
// The lock of loads guards the fields from progress on.
type load struct {
	scope
	all  *loads
	term context.Context

	progress
	wanted     int // pages
	attributes int // for how many files its first page may be described; it keeps only names if there are more
	waiters    int
	changed    chan struct{} // closed and replaced at each change
	linger     time.Duration
	idle       *time.Timer
	cancel     context.CancelFunc
	canceled   bool
}

// loads has the listings that are under way, by path. A load of several pages stays for its linger time, for the readers that are behind.
// The zero value is empty. Only the locks of the nameCache and of a nameList are taken while its lock is held.
type loads struct {
	mu     sync.Mutex
	byPath map[string][]*load
}

// request is a wish for a load.
type request struct {
	scope
	term       context.Context // of the leadership
	attributes int
	linger     time.Duration
	// suits reports whether a load of the same path and kind will do. It is called with the lock held.
	suits func(*load) bool
	run   func(context.Context, *load) error
}

// join returns a load that suits, or starts one in a goroutine of spawn. The caller counts as waiting until it calls leave.
// A new load begins when the one before it has its first page, so that any number of callers for the present state cost two at a time.
func (s *loads) join(spawn func(func()), r request) *load {
	s.mu.Lock()
	var earlier *load
	for _, ld := range slices.Backward(s.byPath[r.path]) {
		if ld.flat != r.flat || ld.canceled || ld.term != r.term {
			continue
		}
		if r.suits(ld) {
			ld.waiters, ld.attributes = ld.waiters+1, max(ld.attributes, r.attributes)
			s.mu.Unlock()
			return ld
		}
		if earlier == nil && ld.scope == r.scope {
			earlier = ld
		}
	}
	ld := &load{scope: r.scope, all: s, wanted: 1, attributes: r.attributes, waiters: 1, changed: make(chan struct{}), linger: r.linger}
	ctx, cancel := context.WithCancel(r.term)
	ld.term, ld.cancel = r.term, cancel
	if s.byPath == nil {
		s.byPath = map[string][]*load{}
	}
	s.byPath[r.path] = append(s.byPath[r.path], ld)
	s.mu.Unlock()
	spawn(func() {
		defer cancel()
		if earlier != nil {
			_ = earlier.until(ctx, func() bool { return earlier.done || earlier.pages > 0 }) // if ctx has ended, run fails
		}
		ld.update(func(p *progress) { p.began = time.Now() })
		err := r.run(ctx, ld)
		ld.update(func(p *progress) { p.done, p.err = true, err })
	})
	return ld
}

// running reports whether a load of a path is under way whose scope matches.
func (s *loads) running(path string, matches func(scope) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.byPath[path], func(ld *load) bool { return !ld.done && matches(ld.scope) })
}

// since reports whether what a load sees is no older than a time.
func (p *progress) since(t time.Time) bool { return p.began.IsZero() || !p.began.Before(t) }

// update changes the progress.
func (ld *load) update(change func(*progress)) {
	ld.all.mu.Lock()
	defer ld.all.mu.Unlock()
	if change(&ld.progress); ld.done && (ld.canceled || ld.err != nil || ld.pages == 0 || ld.flat) {
		ld.endLocked()
	}
	ld.notifyLocked()
}

// notifyLocked wakes all who wait, and starts the idle time anew.
func (ld *load) notifyLocked() {
	close(ld.changed)
	ld.changed = make(chan struct{})
	if ld.idle != nil {
		ld.idle.Stop()
	}
	if ld.waiters > 0 || ld.canceled {
		return
	}
	changed := ld.changed
	ld.idle = time.AfterFunc(ld.linger, func() {
		ld.all.mu.Lock()
		defer ld.all.mu.Unlock()
		if ld.waiters == 0 && ld.changed == changed {
			ld.endLocked()
		}
	})
}

// endLocked cancels the load, and lets nobody else join it. It counts as running until it has returned.
func (ld *load) endLocked() {
	ld.canceled = true
	ld.cancel()
	if !ld.done {
		return
	}
	rest := slices.DeleteFunc(ld.all.byPath[ld.path], func(other *load) bool { return other == ld })
	if ld.all.byPath[ld.path] = rest; len(rest) == 0 {
		delete(ld.all.byPath, ld.path)
	}
}

// until waits for a condition, which is called with the lock held.
func (ld *load) until(ctx context.Context, condition func() bool) error {
	for {
		ld.all.mu.Lock()
		met := condition()
		changed := ld.changed
		ld.all.mu.Unlock()
		if met {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// advance is how the load reports a page that is not the last. It returns when another one is wanted.
func (ld *load) advance(ctx context.Context, change func(*progress)) error {
	ld.update(change)
	return ld.until(ctx, func() bool { return ld.wanted > ld.pages })
}

// await has the load go on until it has come far enough or has ended. The caller has joined it.
func (ld *load) await(ctx context.Context, enough func(progress) bool) (p progress, err error) {
	err = ld.until(ctx, func() bool {
		if p = ld.progress; p.done || enough(p) {
			return true
		}
		ld.wantLocked(p.pages + 1)
		return false
	})
	if err == nil {
		err = p.err
	}
	return p, err
}

// expectRetry makes the load wait longer for its next reader. The caller has joined it.
func (ld *load) expectRetry() {
	ld.all.mu.Lock()
	defer ld.all.mu.Unlock()
	ld.linger = retryLinger
}

// want has the load go on to so many pages, though nobody waits for them.
func (ld *load) want(pages int) {
	ld.all.mu.Lock()
	defer ld.all.mu.Unlock()
	ld.wantLocked(pages)
}

func (ld *load) wantLocked(pages int) {
	if pages > ld.wanted {
		ld.wanted = pages
		ld.notifyLocked()
	}
}

// rejoin counts the caller as waiting until it calls leave. It reports false if the load has ended.
func (ld *load) rejoin() bool {
	ld.all.mu.Lock()
	defer ld.all.mu.Unlock()
	if !ld.canceled {
		ld.waiters++
	}
	return !ld.canceled
}

func (ld *load) leave() {
	ld.all.mu.Lock()
	defer ld.all.mu.Unlock()
	ld.waiters--
	ld.notifyLocked()
}

func (ld *load) state() progress {
	ld.all.mu.Lock()
	defer ld.all.mu.Unlock()
	return ld.progress
}

// join is [loads.join] for this leadership.
func (l *Syncer) join(r request) (*load, error) {
	leading, err := l.leader.TermContext()
	if err != nil {
		return nil, err
	}
	run := r.run
	r.run = func(ctx context.Context, ld *load) error {
		err := run(ctx, ld)
		if err != nil && leading.Err() != nil {
			return l.leader.NotLeader()
		}
		return err
	}
	r.term = leading
	return l.loads.join(l.leader.Go, r), nil
}

const (
	listingMemory = 256 << 20 // bytes, for all listings of a master
	pageBytes     = 256 << 10 // that a page of a source is taken to have
)

// memory is the bound on what listings keep together: the page that each load is at, the pages that sources request ahead, and the lists of
// names in loads and in the cache. Pages ahead may take half of it.
//
// No load waits for room, since one load may depend on another, and a source may hang. So each load that somebody waits for can exceed
// the bound by its page and by fewestNames twice.
type memory struct {
	limit int
	ahead *ufs.PageBudget
}

func newMemory(limit int) memory {
	return memory{limit: limit, ahead: ufs.NewPageBudget(limit / 2 / pageBytes)}
}

// makeRoom is called by a load that has taken a page. It evicts from the cache of names first. If that is not enough, the largest goes
// first of the loads that nobody waits for, and the caller's own list, which loses its older half. Their readers go on at their cursors.
func (l *Syncer) makeRoom(caller *load) {
	l.loads.mu.Lock()
	defer l.loads.mu.Unlock()
	for {
		used, largest := l.loads.usageLocked(caller)
		room := l.memory.limit - l.memory.ahead.Held()*pageBytes - used
		evicted := l.names.shrink(room)
		switch {
		case evicted: // a load may still have what was evicted
		case room >= 0 || largest == nil:
			return
		case largest == caller:
			caller.names = caller.names.newerHalf()
		default:
			largest.endLocked()
		}
	}
}

// usageLocked returns the bytes of all loads, and the largest load that can give some up for the caller. That may be nil.
func (s *loads) usageLocked(caller *load) (used int, largest *load) {
	most := 0
	for _, loads := range s.byPath {
		for _, ld := range loads {
			bytes := ld.bytesLocked()
			used += bytes
			yields := ld != caller && ld.waiters == 0 || ld == caller && ld.names.divisible()
			if yields && bytes > most {
				most, largest = bytes, ld
			}
		}
	}
	return used, largest
}

// bytesLocked leaves out a list that the cache counts.
func (ld *load) bytesLocked() (bytes int) {
	if ld.canceled {
		return 0
	}
	if !ld.done {
		bytes = pageBytes
	}
	if ld.names != nil && !ld.names.cached.Load() {
		bytes += ld.names.size()
	}
	return bytes
}

// pagedReaders has a timer for each directory of which a client has read some pages, but not the last. The zero value is empty.
type pagedReaders struct {
	mu     sync.Mutex
	timers map[string]*time.Timer
}

// expect has giveUp called unless the next page of a directory is read within a time. A nil giveUp expects none.
func (s *pagedReaders) expect(dir string, within time.Duration, giveUp func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.timers[dir]; t != nil {
		t.Stop()
		delete(s.timers, dir)
	}
	if giveUp == nil {
		return
	}
	if s.timers == nil {
		s.timers = map[string]*time.Timer{}
	}
	s.timers[dir] = time.AfterFunc(within, func() {
		s.expect(dir, 0, nil)
		giveUp()
	})
}

// BeginListing is called before a directory or a page of it is listed for a client. end says what was sent, and whether all of that arrived.
//
// The refresh follows a directory once it was read to its end. A reader who stops early must not have it list a large one in every round.
// Then nothing keeps the entries fresh that mounts have got, so they are told to drop them before they are too old.
func (l *Syncer) BeginListing(p string, max MaxAge) (end func(page Page, sent bool)) {
	t := l.refreshing(max)
	if t == nil {
		return func(Page, bool) {}
	}
	r, _ := l.store.Resolve(p)
	followed := r.Inode != nil && t.Listed(r.Inode.ID)
	return func(page Page, sent bool) {
		dir := page.Dir
		if followed || dir.Inode == nil || !dir.Inode.Dir {
			return
		}
		drop := func() { l.leader.Push([]string{dir.Path}) }
		switch {
		case page.More:
			t.Unlist(dir.Inode.ID)
			l.readers.expect(dir.Path, time.Duration(max)/2, drop)
		case !sent && t.Unlist(dir.Inode.ID), page.Whole == nil && page.Names == nil && !dir.Inode.ChildrenLoaded:
			drop()
		case sent && page.Whole == nil:
			l.readers.expect(dir.Path, 0, nil)
		}
	}
}
