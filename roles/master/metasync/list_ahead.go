package metasync

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

const (
	// A program waits for a flat listing to leave its directory, unless that has more entries, or its subdirectories have.
	mostOwn   = 4 * listPage
	mostBelow = listPage * 3 / 4

	describedAhead = 64 // files that a flat listing may describe at first. Each request that it saves earns describedAtOnce more

	lookupsToList  = 4 // of missing names, after which their directory is listed
	lookupsPerPage = 4
	lookupsIdle    = 10 * time.Minute // after which they are counted anew
	mostCounted    = 50_000           // directories. An epoch in random order visits all of its own in turn
)

// ahead is what programs have earned of listings that they have not asked for. Its lock comes before that of the loads.
type ahead struct {
	mu      sync.Mutex
	walks   walks
	lookups map[int64]*lookupCount // by directory
}

// listsAhead reports whether what is listed now will still do for a caller who comes soon.
func listsAhead(r metastore.Resolution, max MaxAge) bool {
	return inSource(r) && max != CachedOnly && (max < 0 || max.Refreshed())
}

// listedAlready is called when a program lists a directory that is fresh. It keeps the listing ahead of the program going.
func (l *Syncer) listedAlready(r metastore.Resolution, max MaxAge) {
	if !listsAhead(r, max) {
		return
	}
	if f := l.nearestFlat(r, max); f != nil {
		l.credit(f, r)
	}
}

// listAhead is called when a program needs the listing of a directory. It returns when a flat listing has brought that, or will not.
func (l *Syncer) listAhead(ctx context.Context, r metastore.Resolution, max MaxAge) {
	if !listsAhead(r, max) {
		return
	}
	if f := l.nearestFlat(r, max); f != nil && l.awaitFlat(ctx, f, r) {
		return
	}
	if f := l.startFlat(r); f != nil {
		l.awaitFlat(ctx, f, r)
	}
}

func (l *Syncer) nearestFlat(r metastore.Resolution, max MaxAge) *flatListing {
	l.ahead.mu.Lock()
	defer l.ahead.mu.Unlock()
	now := time.Now()
	return l.ahead.walks.nearest(r.Path, r.Mount.Path, max.since(now), now)
}

// place returns the entry of a directory that a flat listing is in, or whether the listing has left it behind.
func (p progress) place(rel string) (open *openFolder, passed bool) {
	if p.done && p.err == nil {
		return nil, true
	}
	if i := slices.IndexFunc(p.open, func(f openFolder) bool { return f.rel == rel }); i >= 0 {
		return &p.open[i], false
	}
	return nil, p.upTo >= rel+"/"
}

// awaitFlat waits for a flat listing to pass a directory. It reports whether the listing has come to it.
func (l *Syncer) awaitFlat(ctx context.Context, f *flatListing, r metastore.Resolution) (reached bool) {
	rel, _ := f.rel(r.Path)
	p := f.state()
	l.ahead.mu.Lock()
	most := p.pages
	if f.pays(p) {
		most++
	}
	l.ahead.mu.Unlock()
	if f.rejoin() {
		p, _ = f.await(ctx, func(p progress) bool { // after a failure the directory's own listing reports it
			open, passed := p.place(rel)
			if open != nil {
				return open.own > mostOwn || open.below > mostBelow
			}
			return passed || p.pages >= most
		})
		f.leave()
	}
	open, _ := p.place(rel)
	return l.credit(f, r) || open != nil && !p.done
}

// credit counts the requests that a flat listing has saved if it has passed a directory, and reports whether it has.
// A program that has come to the last page earns the next ones.
func (l *Syncer) credit(f *flatListing, r metastore.Resolution) bool {
	rel, _ := f.rel(r.Path)
	p := f.state()
	if _, passed := p.place(rel); !passed {
		return false
	}
	l.ahead.mu.Lock()
	defer l.ahead.mu.Unlock()
	if f.lastUse != rel {
		f.lastUse, f.saved = rel, f.saved+1+int(r.Inode.Children/listPage)
		f.described.Add(-describedAtOnce)
	}
	if rel+"/" >= p.lastPage || strings.HasPrefix(p.lastPage, rel+"/") {
		f.want(min(p.pages+pagesAhead, f.saved))
	}
	return true
}

// startFlat counts a miss, and starts the flat listing that it has earned, if any.
func (l *Syncer) startFlat(r metastore.Resolution) *flatListing {
	src, err := l.sources.Get(r.Mount)
	able := err == nil && src.Paged()
	l.ahead.mu.Lock()
	defer l.ahead.mu.Unlock()
	now := time.Now()
	top := l.ahead.walks.missed(r.Path, r.Mount.Path, now)
	if top == "" || !able {
		return nil
	}
	f := &flatListing{}
	f.load, err = l.join(request{
		scope: scope{path: top, flat: true, after: strings.TrimPrefix(strings.TrimPrefix(r.Path, top), "/")}, linger: linger,
		suits: func(*load) bool { return false },
		run:   func(ctx context.Context, ld *load) error { return l.loadAhead(ctx, ld, &f.described) },
	})
	if err != nil {
		return nil
	}
	f.leave()
	l.ahead.walks.began(r.Path, r.Mount.Path, f, now)
	return f
}

// loadAhead loads a tree as far as it is wanted. Of a directory whose files would cost too many requests it keeps only the names.
func (l *Syncer) loadAhead(ctx context.Context, ld *load, described *atomic.Int64) error {
	return l.runPass(ctx, ld.scope, func(p *pass) error {
		return p.loadTreePages(ctx, ld, func(ctx context.Context, d *listedDir, part treePart) error {
			files, err := p.countDescriptions(ctx, p.ufs, p.description(d), part.Page.Entries)
			if err != nil {
				return sourceError{err}
			}
			if !d.partial && files <= fewDescriptions {
				if described.Add(int64(files)) <= describedAhead || files == 0 {
					return p.apply(ctx, d, part.Page)
				}
				described.Add(-int64(files))
			}
			if names := p.newNames(""); part.Page.Last && part.Folder.Own == len(part.Page.Entries) && !d.at.Inode.ChildrenLoaded {
				if _, err := names.add(part.Page.Entries); err == nil {
					if err := p.keepNames(ctx, d.at, names); err != nil {
						return err
					}
				}
			}
			d.partial = true
			return p.addDirectories(ctx, d, part.Page)
		})
	})
}

// addDirectories loads only the subdirectories of a page, so that those can be loaded.
func (p *pass) addDirectories(ctx context.Context, d *listedDir, page ufs.ListPage) error {
	dirs := directoriesOf(page.Entries)
	if len(dirs) == 0 || d.at.Inode.ChildrenLoaded {
		return nil
	}
	if err := p.describe(ctx, p.ufs, p.description(d), dirs); err != nil {
		return sourceError{err}
	}
	command := metastore.LoadEntries{Header: p.header}
	for i := range dirs {
		if err := p.add(ctx, &command, d.at, entryPair{Listed: &dirs[i]}, entryAdded); err != nil {
			return err
		}
	}
	return p.LoadEntries(ctx, p.look, d.at, command)
}

// lookupCount counts the names of a directory that were looked up in its source.
type lookupCount struct {
	names int
	last  string
	used  time.Time
}

// add counts a name, and returns the pages that the lookups have earned, each time that their number has doubled.
func (c *lookupCount) add(name string, now time.Time) (pages int) {
	if now.Sub(c.used) > lookupsIdle {
		*c = lookupCount{}
	}
	if c.used = now; name == c.last {
		return 0
	}
	if c.names, c.last = c.names+1, name; c.names < lookupsToList || c.names&(c.names-1) != 0 {
		return 0
	}
	return c.names / lookupsPerPage
}

// lookingUp is called before a name that an unloaded directory lacks is looked up, whether it is then found or not. Who asks for many
// asks for more, so they earn its listing. That hides later names until the refresh finds them, so it is only for buckets, whose
// lookups are costly, and for directories that a mount uses. Other clients rely on finding by name what others have just written.
func (l *Syncer) lookingUp(r metastore.Resolution, name string, max MaxAge) {
	if r.Deepest.ChildrenLoaded || !max.in(r.Mount).Refreshed() {
		return
	}
	if src, err := l.sources.Get(r.Mount); err != nil || !src.Paged() || !l.leader.MountUses(metastore.ChildPath(r.DeepestPath, name)) {
		return
	}
	l.ahead.mu.Lock()
	if l.ahead.lookups == nil || len(l.ahead.lookups) >= mostCounted {
		l.ahead.lookups = map[int64]*lookupCount{}
	}
	count := l.ahead.lookups[r.Deepest.ID]
	if count == nil {
		count = &lookupCount{}
		l.ahead.lookups[r.Deepest.ID] = count
	}
	pages := count.add(name, time.Now())
	l.ahead.mu.Unlock()
	if int64(pages) > r.Deepest.Children/listPage { // or it would not get beyond what is known
		l.listInBackground(r.DeepestPath, max, pages, pages*lookupsPerPage*describedAtOnce)
	}
}

// listInBackground has so many pages of a directory loaded, and does not wait for them.
func (l *Syncer) listInBackground(dir string, max MaxAge, pages, attributes int) {
	since := max.since(time.Now())
	ld, err := l.join(request{
		scope: scope{path: dir}, attributes: attributes, linger: linger, run: l.loadDirectory,
		suits: func(ld *load) bool { return ld.after == "" && !ld.done && ld.names == nil && ld.since(since) },
	})
	if err == nil { // or this master no longer leads
		ld.want(pages)
		ld.leave()
	}
}

const (
	walkAfter = 3           // listings that miss below a directory, in two of its subdirectories or more, before it counts as walked
	walkIdle  = time.Minute // after which a walk is forgotten
	mostWalks = 10_000
	mostFlats = 8 // flat listings of one walk, for programs that walk in parallel
)

// walks decides how to list ahead of programs that walk trees. It has a walk for each directory below which listings have missed lately.
//
// In a bucket, a walked tree is listed flat from the directory that has missed. That listing goes on while the program uses its pages, and
// never has more pages ahead than it has saved requests. If the program skips a subtree, the next miss starts a listing behind it. After a
// listing that has not paid, the next one takes twice the misses.
//
// The caller guards it. The zero value is empty.
type walks struct {
	byPath map[string]*walk
}

type walk struct {
	used   time.Time
	child  string // in which the last listing has missed
	spread bool   // that has changed

	flats  []*flatListing // the latest last
	misses int            // since that began
	needed int            // for the next one
}

// flatListing is a flat load, with the requests that it has saved.
type flatListing struct {
	*load
	saved     int
	lastUse   string
	described atomic.Int64 // files, less those that it has earned
}

// rel returns the path of a directory in the listing, if that has begun before it.
func (f *flatListing) rel(dir string) (rel string, ok bool) {
	rel = strings.TrimPrefix(strings.TrimPrefix(dir, f.path), "/")
	return rel, rel >= f.after
}

// pays reports whether a listing that has come so far is worth going on with.
func (f *flatListing) pays(p progress) bool { return 2*f.saved >= p.pages }

// above returns the walks of the directories above one, in its mount, from the top on.
func (s *walks) above(dir, mount string, now time.Time) (above []*walk) {
	for dir != mount && dir != "/" && len(s.byPath) > 0 {
		dir = path.Dir(dir)
		if w := s.byPath[dir]; w != nil && now.Sub(w.used) < walkIdle {
			w.used, above = now, append(above, w)
		}
	}
	slices.Reverse(above)
	return above
}

// nearest returns the flat listing that has begun closest before a directory, and no earlier than since. It may be nil.
func (s *walks) nearest(dir, mount string, since, now time.Time) (nearest *flatListing) {
	for _, w := range s.above(dir, mount, now) {
		for _, f := range w.flats {
			_, before := f.rel(dir)
			if p := f.state(); before && p.since(since) && (nearest == nil || path.Join(f.path, f.after) >= path.Join(nearest.path, nearest.after)) {
				nearest = f
			}
		}
	}
	return nearest
}

// missed notes that no listing has brought a directory. It returns the tree that is to be listed flat from there on, or "".
func (s *walks) missed(dir, mount string, now time.Time) (top string) {
	if s.byPath == nil || len(s.byPath) >= mostWalks {
		s.byPath = map[string]*walk{}
	}
	for ; dir != mount && dir != "/"; dir = path.Dir(dir) {
		parent := path.Dir(dir)
		w := s.byPath[parent]
		if w == nil || now.Sub(w.used) >= walkIdle {
			w = &walk{}
			s.byPath[parent] = w
		}
		w.spread = w.spread || w.child != "" && w.child != dir
		w.child, w.used, w.misses = dir, now, w.misses+1
		if w.spread && w.misses >= w.price() {
			top = parent
		}
	}
	return top
}

// price returns how many misses the next flat listing takes.
func (w *walk) price() int {
	if len(w.flats) == 0 {
		return walkAfter
	}
	if last := w.flats[len(w.flats)-1]; last.saved > 0 && last.pays(last.state()) {
		return 1
	}
	return max(2*w.needed, walkAfter)
}

// began notes the flat listing that missed has called for. The walks within it start to count anew, and pay its price if it fails.
func (s *walks) began(dir, mount string, f *flatListing, now time.Time) {
	above := s.above(dir, mount, now)
	for _, w := range above[max(0, slices.Index(above, s.byPath[f.path])):] {
		w.needed, w.misses = w.price(), 0
		w.flats = append(w.flats[max(0, len(w.flats)-mostFlats+1):], f)
	}
}
