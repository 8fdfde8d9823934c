// Package prefetch decides which small files of a tree are fetched before a program reads them, and which directories are listed
// before it asks. It does no I/O and has no clock.
//
// Each file that had to come from the source earns the right to fetch four more, of at most four times its size together. So
// whoever reads nothing has nothing fetched. A reader in no order earns half of those bytes until prefetched files are being read:
// a sample of 1 % of a tree costs at most 3 %. The right is spent as near to
// the file as possible: on those that follow it in its directory, then in the directories around it, as far up as reads are spread.
//
// A distant source allows so few misses a second that this would take most of an epoch. There a read earns more, in proportion to the
// source's latency, once more than a sample of the tree has been read.
//
// A file that is fetched early has to stay in the cache until it is read. So a reader in no order is served only if all that is
// left to read fits into the cache. A reader in the order of the listing always is, within a window.
package prefetch

import (
	"cmp"
	"iter"
	"strings"
	"time"
)

// Largest is the size of the largest file that counts. Larger ones have read-ahead of their own.
const Largest = 4 << 20

const (
	beginAfter  = 16                   // reads that earn nothing: a few files are not a tree
	gain        = 4                    // files and listings that a read earns, and times its bytes
	maxGain     = 64                   // of a distant source
	gainEach    = 2 * time.Millisecond // of its latency
	distantFrom = 2 * gain * gainEach
	samplePart  = 80              // of the files of a tree
	paysFrom    = 0.1             // the share of reads that find a prefetched file, below which a reader may be taking a sample
	listPerRead = 1024            // entries of a directory that are listed for each read in it: one request to a store
	turnsLeast  = 8               // between the subdirectories of a directory, before they count as one tree
	guessMost   = 32 << 20        // bytes, that a reader in order gets of directories that it has not come to
	knownOver   = 64              // reads over which Plan.known is averaged
	listsAtOnce = 16              // listings under way
	grantsMost  = 1 << 14         // that wait to be spent
	idleAfter   = 2 * time.Minute // a directory in which nothing was read for so long is forgotten
)

// File is a file of at most [Largest] bytes.
type File struct {
	ID, Size int64
	Worker   int64 // that is to fetch it
	Cached   bool
}

// Listing is a directory that is to be listed. The answer goes to [Plan.Listed], or to [Plan.NotListed] if the listing fails or
// has more than Most entries.
type Listing struct {
	Path string // below the root, which is ""
	Most int
	dir  *dir
}

// Counts are the files that were fetched and then read, and those that were not read before their directory was forgotten.
type Counts struct{ Used, Vain, VainBytes int64 }

// Plan is what is known of the reads in one tree. It is not safe for concurrent use.
type Plan struct {
	root     *dir
	most     int // entries that may be remembered
	entries  int // that are remembered, or promised to listings under way
	listings int // under way

	grants []grant // not spent yet, oldest first
	parked int     // grants that wait for listings
	credit int64   // bytes that may be fetched

	unread       int64   // room that the listed files take which are not read yet
	ahead        int64   // of unread: fetched
	guessed      int64   // of ahead: in directories of which nothing is read yet
	known        float64 // share of the recent reads that were of listed files
	paid         float64 // and of prefetched files
	order        order
	latency      time.Duration // the shortest wait for the first files; 0: unknown
	beyondSample bool          // of a distant tree
	swept        time.Time
	counts       Counts
}

// grant is what one read has earned.
type grant struct {
	dir     *dir
	file    int64
	left    int // files and listings
	inOrder bool
}

// New makes a plan that remembers at most so many entries, of about 30 bytes each.
func New(entries int) *Plan { return &Plan{root: &dir{}, most: entries} }

// Empty reports whether nothing is remembered. Then reads of cached files need not be told.
func (p *Plan) Empty() bool { return p.entries == 0 }

// Pending reports whether [Plan.Next] may have something to do.
func (p *Plan) Pending() bool { return len(p.grants) > 0 }

// Read notes that a file of a directory is read. Only the first read of a file counts.
func (p *Plan) Read(now time.Time, path string, f File) {
	p.Expire(now)
	d := p.find(path, !f.Cached)
	if d == nil {
		return
	}
	for up := d; up != nil; up = up.parent {
		up.touched = now
	}
	used := p.counts.Used
	at, earns := p.markRead(d, f)
	if at >= 0 {
		p.order.note(d, at)
	}
	if !earns {
		return
	}
	p.guessed, d.guessed = p.guessed-d.guessed, 0
	if p.known -= p.known / knownOver; at >= 0 {
		p.known += 1.0 / knownOver
	}
	p.paid += (float64(p.counts.Used-used) - p.paid) / knownOver
	for from, up := (*dir)(nil), d; up != nil; from, up = up, up.parent {
		if up.reads++; up.last != from {
			up.last = from
			up.turns++
		}
	}
	if p.root.reads > beginAfter && len(p.grants)+p.parked < grantsMost {
		files, times := gain, gain
		if p.beyondSample {
			files = int(min(p.latency/gainEach, maxGain))
			times = files
		} else if !p.order.sure() && p.paid < paysFrom {
			times /= 2
		}
		p.grants, p.credit = append(p.grants, grant{d, f.ID, files, p.order.sure()}), p.credit+int64(times)*f.Size
	}
}

// Waited notes how long a file took that was not cached. Only those before the first prefetch count.
func (p *Plan) Waited(d time.Duration) {
	if p.root.reads > 0 && p.root.reads <= beginAfter {
		p.latency = min(d, cmp.Or(p.latency, d))
	}
}

// markRead returns the file's place in its listing, or -1, and whether this is the first read of a file that came from the source.
func (p *Plan) markRead(d *dir, f File) (at int, earns bool) {
	if at = d.place(f.ID); at < 0 {
		if f.Cached || d.unlisted[f.ID] || p.entries >= p.most {
			return -1, false
		}
		if d.unlisted == nil {
			d.unlisted = make(map[int64]bool)
		}
		d.unlisted[f.ID] = true
		p.entries++
		return -1, true
	}
	was, room := d.states[at], d.files[at].room()
	d.states[at] = read
	if was != read {
		p.unread -= room
	}
	if was == fetched {
		p.ahead -= room
		p.counts.Used++
	}
	return at, was == fetched || was == wanted && !f.Cached
}

// find returns the directory of a path; nil if it is not known and not to be made.
func (p *Plan) find(path string, create bool) *dir {
	d := p.root
	for name := range strings.SplitSeq(path, "/") {
		if name == "" {
			continue
		}
		if d.below[name] == nil && (!create || p.entries+dirEntries > p.most) {
			return nil
		}
		d = p.child(d, name)
	}
	return d
}

func (p *Plan) child(d *dir, name string) *dir {
	if d.below[name] == nil {
		if d.below == nil {
			d.below = make(map[string]*dir)
		}
		name = strings.Clone(name)
		d.below[name] = &dir{parent: d, name: name, touched: d.touched}
		p.entries += dirEntries
	}
	return d.below[name]
}

// Listed takes the small files and the subdirectories of a directory, both by name.
func (p *Plan) Listed(l Listing, files []File, dirs []string) {
	d := l.dir
	if !p.endListing(l) {
		return
	}
	p.entries -= d.entries()
	p.unread += d.fill(files, dirs)
	p.entries += d.entries()
}

// NotListed has a directory left alone until twice as much may be listed of it.
func (p *Plan) NotListed(l Listing) {
	p.endListing(l)
	l.dir.refused = l.Most
}

// endListing is false if the directory was forgotten meanwhile.
func (p *Plan) endListing(l Listing) bool {
	d := l.dir
	p.listings--
	p.entries -= l.Most
	p.parked -= len(d.parked)
	p.grants = append(d.parked, p.grants...)
	d.listing, d.parked = false, nil
	return !d.gone
}

// Cancel gives up what was earned and is not spent yet.
func (p *Plan) Cancel() {
	for d := range p.root.all() {
		p.parked -= len(d.parked)
		d.parked = nil
	}
	p.grants, p.credit = nil, 0
}

// Counts says what came of the files that were fetched.
func (p *Plan) Counts() Counts { return p.counts }

// Expire forgets the directories in which nothing was read lately.
func (p *Plan) Expire(now time.Time) {
	if now.Sub(p.swept) < idleAfter/4 {
		return
	}
	p.swept = now
	for d := range p.root.all() {
		if now.Sub(d.touched) >= idleAfter {
			p.forget(d)
		}
	}
	if p.root.gone {
		p.root, p.credit, p.known, p.paid, p.order = &dir{}, 0, 0, 0, order{}
		p.latency, p.beyondSample = 0, false
	}
}

// forget drops a directory. Those below it are dropped already.
func (p *Plan) forget(d *dir) {
	d.gone = true
	p.guessed -= d.guessed
	p.entries -= d.entries()
	for i, f := range d.files {
		if d.states[i] != read {
			p.unread -= f.room()
		}
		if d.states[i] == fetched {
			p.ahead -= f.room()
			p.counts.Vain++
			p.counts.VainBytes += int64(f.size)
		}
	}
	if d.parent == nil {
		return
	}
	p.entries -= dirEntries
	delete(d.parent.below, d.name)
	if d.parent.last == d {
		d.parent.last = nil
	}
	for up := d.parent; up != nil; up = up.parent {
		up.reads -= d.reads
	}
}

// all yields the directories below d, each after those below it, and then d.
func (d *dir) all() iter.Seq[*dir] {
	return func(yield func(*dir) bool) { d.walk(yield) }
}

func (d *dir) walk(yield func(*dir) bool) bool {
	for _, below := range d.below {
		if !below.walk(yield) {
			return false
		}
	}
	return yield(d)
}
