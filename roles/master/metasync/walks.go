package metasync

import (
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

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
