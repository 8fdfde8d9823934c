package metasync

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"goosefs/metastore"
)

// The names of a directory are followed one by one while that takes fewer requests than its listing, or they are few. With more, all of
// the directory is in use. Where its size is not known, a comparison lists as much as the names would cost, and so finds out.
const (
	fewNames  = 16
	mostNames = 1024
)

// RefreshTable records which directories are in use, and when they were last found unchanged.
//
// A directory is due when the oldest answer that was given about it has three quarters of its age. From then until its comparison ends,
// what has been answered stays fresh however long that takes, so no caller waits for it. That ends if the comparison fails.
type RefreshTable struct {
	wake chan struct{} // a token: the table is not empty

	mu struct {
		sync.Mutex
		dirs  map[int64]*usage    // by id
		sizes map[string]treeSize // by path
		swept time.Time
		next  time.Time // no directory is due before it; zero: none is in use
	}
}

// usage is what the table has of a directory.
type usage struct {
	age     time.Duration       // the least that its users allow
	whole   time.Time           // when all of it was last in use; zero: only names are
	names   map[string]nameTime // in use
	checked time.Time           // all of it was as in the source at this time or later
	oldest  time.Time           // of the answers about it that are kept fresh; zero: none is
	urgent  bool                // a caller has waited for it
	running bool
	retryAt time.Time // after a failure

	entries  int64   // that its source is known to have
	counted  bool    // it has no more
	bucket   string  // the path of its mount, if that is a bucket
	requests float64 // its part of the last comparison
}

type nameTime struct{ used, checked time.Time }

// treeSize is how many entries a flat listing has had, or was taken to have when it was given up.
type treeSize struct {
	entries int64
	learned time.Time
}

const (
	sweepEvery = 5 * time.Second
	sizeKept   = time.Hour
)

func newTable() *RefreshTable {
	t := &RefreshTable{wake: make(chan struct{}, 1)}
	t.mu.dirs, t.mu.sizes = map[int64]*usage{}, map[string]treeSize{}
	return t
}

func period(age time.Duration) time.Duration { return age - age/4 }

// UseName notes that a caller who allows an age asks for a file, or for a name that its directory lacks. It returns r with the time
// up to which that is known to be as in the source.
func (t *RefreshTable) UseName(r metastore.Resolution, age time.Duration, now time.Time) metastore.Resolution {
	switch {
	case age < LeastAge || r.Mount.ID == 0:
	case r.Inode != nil && !r.Inode.Dir && r.Inode.SyncTime != metastore.Unverified:
		n := *r.Inode
		if n.Persistence != metastore.Persisted { // it gets its time when the source has it
			n.SyncTime = now.UnixMilli()
		}
		n.SyncTime = t.use(n.ParentID, n.Name, n.SyncTime, age, now)
		r.Inode = &n
	case r.Inode == nil && r.Deepest.ChildrenLoaded && r.Deepest.SyncTime != metastore.Unverified:
		name := r.Path
		for path.Dir(name) != r.DeepestPath {
			name = path.Dir(name)
		}
		r.Deepest.SyncTime = t.use(r.Deepest.ID, path.Base(name), r.Deepest.SyncTime, age, now)
	}
	return r
}

// UseListing is [RefreshTable.UseName] for the listing of a directory.
func (t *RefreshTable) UseListing(r metastore.Resolution, age time.Duration, now time.Time) metastore.Resolution {
	if age < LeastAge || r.Mount.ID == 0 || r.Inode == nil || !r.Inode.ChildrenLoaded || r.Inode.SyncTime == metastore.Unverified {
		return r
	}
	n := *r.Inode
	n.SyncTime = t.use(n.ID, "", n.SyncTime, age, now)
	t.noteEntries(n.ID, n.Children, true)
	r.Inode = &n
	return r
}

// use notes the use of a name, or of the listing if it is empty. The times are in milliseconds, as in the namespace.
func (t *RefreshTable) use(dir int64, name string, synced int64, age time.Duration, now time.Time) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	u := t.usageLocked(dir, age)
	if inFuture(synced, now) {
		synced = 0
	}
	known := latest(time.UnixMilli(synced), u.checked, u.names[name].checked)
	late := now.Sub(known) >= age
	kept := !u.oldest.IsZero() && !known.Before(u.oldest) && u.age <= age
	answered := known
	switch {
	case late && kept:
		answered = now
	case late: // the caller asks the source itself. Others are likely to follow, unless it lists all of the directory
		known, u.urgent = now, u.urgent || name != ""
	}
	if u.oldest.IsZero() && !now.Before(u.retryAt) || known.Before(u.oldest) {
		u.oldest = known
	}
	u.note(name, age, known, now)
	t.expectLocked(u)
	return answered.UnixMilli()
}

func (t *RefreshTable) usageLocked(dir int64, age time.Duration) *usage {
	u := t.mu.dirs[dir]
	if u == nil {
		u = &usage{age: age}
		t.mu.dirs[dir] = u
	}
	select {
	case t.wake <- struct{}{}:
	default:
	}
	return u
}

func (u *usage) inUse() bool { return !u.whole.IsZero() || len(u.names) > 0 }

// tooMany reports whether so many names are better compared by a listing.
func (u *usage) tooMany(names int) bool {
	return names > mostNames || names > fewNames && u.counted && int64(names) > pages(u.entries)
}

func (u *usage) note(name string, age time.Duration, known, now time.Time) {
	if !u.inUse() {
		u.age = age
	}
	u.age = min(u.age, age)
	last, has := u.names[name]
	switch {
	case name == "":
		u.whole = now
	case !has && u.tooMany(len(u.names)+1):
		u.whole, u.names = now, nil
	default:
		if u.names == nil {
			u.names = map[string]nameTime{}
		}
		if known.Equal(now) { // the caller has yet to compare it
			known = last.checked
		}
		u.names[name] = nameTime{used: now, checked: known}
	}
}

// dueAt is when a directory in use is to be compared.
func (u *usage) dueAt() time.Time {
	if u.urgent || u.oldest.IsZero() {
		return latest(u.retryAt, time.Unix(0, 0))
	}
	return latest(u.retryAt, u.oldest.Add(period(u.age)))
}

func (t *RefreshTable) expectLocked(u *usage) {
	if at := u.dueAt(); u.inUse() && !u.running && (t.mu.next.IsZero() || at.Before(t.mu.next)) {
		t.mu.next = at
	}
}

// expire drops the uses from before a time.
func (u *usage) expire(before time.Time) {
	maps.DeleteFunc(u.names, func(_ string, n nameTime) bool { return n.used.Before(before) })
	if u.whole.Before(before) {
		u.whole = time.Time{}
	}
	if !u.inUse() {
		u.oldest, u.urgent = time.Time{}, false
	}
}

// due returns all directories in use that are not being compared, if any of them is due. A use counts for its age, and at least for keep.
// more reports whether the table has any directory left.
func (t *RefreshTable) due(now time.Time, keep time.Duration) (used []directory, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	reached := !t.mu.next.IsZero() && !now.Before(t.mu.next)
	if !reached && now.Sub(t.mu.swept) < sweepEvery {
		return nil, true
	}
	t.mu.swept, t.mu.next = now, time.Time{}
	maps.DeleteFunc(t.mu.sizes, func(_ string, s treeSize) bool { return now.Sub(s.learned) > sizeKept })
	for id, u := range t.mu.dirs {
		if u.running {
			continue
		}
		u.expire(now.Add(-max(u.age, keep)))
		t.expectLocked(u)
		switch {
		case u.inUse() && reached:
			used = append(used, u.directory(id, now))
		case !u.inUse() && now.Sub(u.checked) >= u.age:
			delete(t.mu.dirs, id)
		}
	}
	return used, len(t.mu.dirs) > 0
}

func (u *usage) directory(id int64, now time.Time) directory {
	d := directory{id: id, age: u.age, whole: !u.whole.IsZero(), urgent: u.urgent, children: u.entries, loaded: u.counted}
	d.due = !now.Add(period(u.age)/4).Before(u.dueAt()) && !now.Before(u.retryAt) // a little early, so that neighbours go together
	if !d.whole {
		d.names = slices.Sorted(maps.Keys(u.names))
	}
	return d
}

// begin notes that a task has been started, in a bucket or elsewhere.
func (t *RefreshTable) begin(k task, bucket bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range k.dirs {
		u := t.mu.dirs[d.id]
		if u.running, u.requests = true, float64(d.cost()); k.limit > 0 {
			u.requests = float64(pages(k.expected)) / float64(len(k.dirs))
		}
		if bucket {
			u.bucket = d.mount.Path
		}
		if d.loaded {
			u.entries, u.counted = d.children, true
		}
	}
}

// join notes that a task under way compares a further directory.
func (t *RefreshTable) join(d directory) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.dirs[d.id].running = true
}

// noteEntries records how many entries the source has of a directory: all, or at least.
func (t *RefreshTable) noteEntries(dir, entries int64, all bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if u := t.mu.dirs[dir]; u != nil {
		u.entries, u.counted = entries, all
	}
}

// RequestsAnHour estimates what the directories in use cost, by the paths of the mounts of buckets.
func (t *RefreshTable) RequestsAnHour() map[string]float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	rates := map[string]float64{}
	for _, u := range t.mu.dirs {
		if u.bucket != "" && u.inUse() {
			rates[u.bucket] += u.requests / period(u.age).Hours()
		}
	}
	return rates
}

// Listed reports whether all of a directory is in use.
func (t *RefreshTable) Listed(dir int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.dirs[dir] != nil && !t.mu.dirs[dir].whole.IsZero()
}

// Unlist takes [RefreshTable.UseListing] back if the directory is large, and reports whether it did. Clients must then drop what they keep of it.
func (t *RefreshTable) Unlist(dir int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	u := t.mu.dirs[dir]
	if u == nil || u.whole.IsZero() || pages(u.entries) <= fewNames {
		return false
	}
	u.whole = time.Time{}
	u.expire(time.Time{})
	return true
}

// end notes the end of a comparison that began at a time. Directories that it has not reached stay due, unless it has failed.
func (t *RefreshTable) end(dirs []directory, began time.Time, failed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range dirs {
		u := t.mu.dirs[d.id]
		if u.running = false; failed && u.oldest.Before(began) {
			u.oldest, u.urgent, u.retryAt = time.Time{}, false, time.Now().Add(u.age/4)
		}
		t.expectLocked(u)
	}
}

// confirm notes that all of a directory was as in its source at a time or later. That is kept for an age, also if it is not in use.
func (t *RefreshTable) confirm(dir int64, at time.Time, age time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	u := t.usageLocked(dir, age)
	u.checked, u.urgent = latest(u.checked, at), false
	if u.inUse() {
		u.oldest = u.checked
	}
}

// confirmNames is confirm for some names of a directory that is being compared.
func (t *RefreshTable) confirmNames(dir int64, names []string, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	u := t.mu.dirs[dir]
	for _, name := range names {
		if n, used := u.names[name]; used {
			u.names[name] = nameTime{used: n.used, checked: latest(n.checked, at)}
		}
	}
	if !u.whole.IsZero() { // more has come into use meanwhile, and is still due
		return
	}
	u.oldest, u.urgent = at, false
	for _, n := range u.names {
		if known := latest(n.checked, u.checked); known.Before(u.oldest) && !known.IsZero() {
			u.oldest = known
		}
	}
}

func (t *RefreshTable) forget(dir int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.dirs, dir)
}

func (t *RefreshTable) sizeOf(tree string) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.sizes[tree].entries
}

func (t *RefreshTable) noteSize(tree string, entries int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.sizes[tree] = treeSize{entries, time.Now()}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// page is how many entries one request lists.
const page = diffPage

// directory is one that is in use.
type directory struct {
	id     int64
	age    time.Duration
	whole  bool     // all of it is in use
	names  []string // or else these
	due    bool
	urgent bool // callers wait for its source

	path     string
	mount    metastore.Mount
	children int64 // that its source is known to have
	loaded   bool  // it has no more
}

func pages(entries int64) int64 { return entries/page + 1 }

// listed reports whether the directory is compared by its listing, and not name by name.
func (d directory) listed() bool {
	return d.whole || (d.loaded || len(d.names) > fewNames) && pages(d.children) < int64(len(d.names))
}

// cost is how many requests compare the directory alone.
func (d directory) cost() int64 {
	if d.listed() {
		return pages(d.children)
	}
	return int64(len(d.names))
}

// task is the comparison of one directory, or of a tree by a flat listing.
type task struct {
	path     string
	dirs     []directory // that are in use there
	expected int64       // entries of the tree
	limit    int64       // entries after which a flat listing is given up; 0: it is one directory

	age time.Duration // the least of its directories
}

// covers reports whether a flat listing does for a directory that was not planned with it. It may be too slow for a shorter interval.
func (t task) covers(d directory) bool {
	return d.mount.ID == t.dirs[0].mount.ID && metastore.PathWithin(d.path, t.path) && d.age >= t.age
}

// plan chooses how to compare those of a source's directories that are due.
//
// A tree is listed flat if that is expected to take at most half the requests of its parts. Only the parts that are in use are counted, so
// the tree may be far larger. Its listing is therefore given up when it has cost as much as the parts would, and sizeOf knows that next time.
func plan(dirs []directory, flat bool, sizeOf func(tree string) int64) []task {
	top := dirs[0].mount.Path
	trees := map[string]*tree{top: {path: top}}
	var treeAt func(p string) *tree
	treeAt = func(p string) *tree {
		if trees[p] == nil {
			trees[p] = &tree{path: p}
			parent := treeAt(path.Dir(p))
			parent.below = append(parent.below, trees[p])
		}
		return trees[p]
	}
	for i := range dirs {
		treeAt(dirs[i].path).own = &dirs[i]
	}
	for _, p := range slices.Backward(slices.Sorted(maps.Keys(trees))) { // each before its parent
		trees[p].estimate(flat, sizeOf(p))
	}
	tasks := trees[top].tasks(nil)
	slices.SortFunc(tasks, func(a, b task) int { return cmp.Compare(a.path, b.path) })
	return tasks
}

// tree is a directory that is in use, or above one.
type tree struct {
	path  string
	own   *directory // nil: it is not in use itself
	below []*tree

	due     bool
	entries int64 // expected
	cost    int64 // in requests
	limit   int64 // of its flat listing; 0: its parts are compared
}

func (t *tree) estimate(flat bool, size int64) {
	if t.own != nil {
		t.due, t.entries, t.cost = t.own.due, t.own.children, t.own.cost()
	}
	for _, b := range t.below {
		t.due, t.entries, t.cost = t.due || b.due, t.entries+b.entries, t.cost+b.cost
	}
	t.entries = max(t.entries, size)
	if flat && 2*pages(t.entries) <= t.cost {
		t.cost, t.limit = pages(t.entries), t.cost*page
	}
}

func (t *tree) tasks(to []task) []task {
	switch {
	case !t.due:
		return to
	case t.limit > 0:
		dirs := t.directories(nil)
		least := slices.MinFunc(dirs, func(a, b directory) int { return cmp.Compare(a.age, b.age) })
		return append(to, task{path: t.path, dirs: dirs, expected: t.entries, limit: t.limit, age: least.age})
	case t.own != nil && t.own.due:
		to = append(to, task{path: t.path, dirs: []directory{*t.own}, age: t.own.age})
	}
	for _, b := range t.below {
		to = b.tasks(to)
	}
	return to
}

func (t *tree) directories(to []directory) []directory {
	if t.own != nil {
		to = append(to, *t.own)
	}
	for _, b := range t.below {
		to = b.directories(to)
	}
	return to
}
