package prefetch

import "slices"

// Next decides what to do now: which files to fetch, at most so many, and which directories to list. room is how many bytes the
// cache can hold beside the files that are being read: for the plan, a file is read once it is opened.
func (p *Plan) Next(most int, room int64) (fetch []File, list []Listing) {
	s := step{Plan: p, files: most, room: room}
	for len(p.grants) > 0 && s.spend(&p.grants[0]) != later {
		p.grants = p.grants[1:]
	}
	if len(p.grants)+p.parked == 0 {
		p.grants, p.credit = nil, min(p.credit, Largest) // enough to save up for any file
	}
	return s.fetch, s.list
}

// step is one call of [Plan.Next].
type step struct {
	*Plan
	files int // at most
	room  int64
	tree  size // of the present grant; zero: unknown
	fetch []File
	list  []Listing
}

// outcome is what came of spending a grant somewhere.
type outcome int

const (
	over    outcome = iota // the grant is spent, void, or waits for a listing
	later                  // this step can do no more
	nothing                // nothing is left to fetch there
	busy                   // nothing but what other grants are listing
)

// spend spends a grant in the directory of its file, and then in those above, up to the top of its tree.
func (s *step) spend(g *grant) outcome {
	top := s.top(g)
	if top == nil || g.dir.gone {
		return over
	}
	if s.latency >= distantFrom {
		for d := g.dir; d != top.parent; d = d.parent {
			if !d.listed && d.refused == 0 {
				return s.await(g, d)
			}
		}
		s.tree = top.estimate()
		s.beyondSample = top.reads > beginAfter && s.tree.files > 0 && int64(top.reads)*samplePart > s.tree.files
	}
	for from, d := (*dir)(nil), g.dir; from != top; from, d = d, d.parent {
		if from != nil && (g.left == 0 || !s.fits(g)) {
			return over
		}
		if !d.listed {
			return s.await(g, d)
		}
		file, below := 0, 0
		if from == nil {
			file = d.place(g.file) + 1
		} else {
			below, _ = slices.BinarySearch(d.dirs, from.name)
		}
		if o := s.take(g, d, file, below, from); o != nothing && o != busy {
			return o
		}
	}
	return over
}

// top is the top of the tree that a grant's read is part of; nil if it is of none. That is the highest directory with at least half
// of its reads outside of the entry that leads to the file. So stray reads beside a tree do not widen the tree.
//
// Nor do a few trees that are read one after the other. Only a reader in order is expected to go on to the next, and gets its beginning.
func (s *step) top(g *grant) (top *dir) {
	for d, reads := g.dir, 1; d != nil; d, reads = d.parent, d.reads {
		if 2*reads <= d.reads && (d == g.dir || d.turns >= turnsLeast || g.inOrder && s.guessed < guessMost) {
			top = d
		}
	}
	return top
}

// fits reports whether what a grant fetches stays in the cache until it is read. By default a full cache evicts down to 70 %.
// Before a file is read, those that were fetched before it are, and as many may be fetched behind it.
//
// What is left to read is estimated: if one read in ten is of a listed file, a tenth of the files are listed. A reader that is beyond a
// sample of a distant tree gets the benefit of a second estimate, from the tree's listings.
func (s *step) fits(g *grant) bool {
	left := float64(s.unread) / max(s.known, 1.0/knownOver)
	if s.beyondSample && s.tree.files > 0 {
		left = min(left, float64(s.tree.room))
	}
	return left <= float64(s.room)*2/3 && s.ahead < s.room/3 || g.inOrder && s.ahead < s.window()
}

// window is how much may be fetched without knowing that it stays until it is read.
func (s *step) window() int64 { return s.room / 32 }

// take spends a grant on the files of a listed directory and then on its subdirectories, each from a place on. A reader in order
// does not come back to what is before, or to the subdirectory that the grant comes from.
func (s *step) take(g *grant, d *dir, file, below int, from *dir) outcome {
	for file = nextWanted(d.states, file, !g.inOrder); file >= 0; file = nextWanted(d.states, file, !g.inOrder) {
		f := d.files[file]
		switch {
		case g.left == 0 || int64(f.size) > s.credit || !s.fits(g):
			return over
		case d.reads == 0 && s.guessed >= s.window():
			return over
		case len(s.fetch) >= s.files:
			return later
		}
		d.states[file] = fetched
		g.left--
		s.credit -= int64(f.size)
		if s.ahead += f.room(); d.reads == 0 {
			d.guessed += f.room()
			s.guessed += f.room()
		}
		s.fetch = append(s.fetch, File{ID: f.id, Size: int64(f.size), Worker: f.worker})
	}
	if d == g.dir && len(d.below) == 0 {
		return nothing // only its files are being read
	}
	if o := s.descend(g, d, below, len(d.dirs), from); o != nothing || g.inOrder {
		return o
	}
	return s.descend(g, d, 0, below, from)
}

// descend spends a grant in the subdirectories at the places first ≤ i < end.
func (s *step) descend(g *grant, d *dir, first, end int, from *dir) outcome {
	result := nothing
	for i := first; i < end; i++ {
		if i = nextWanted(d.dirStates[:end], i, false); i < 0 {
			break
		}
		if g.left == 0 || !s.fits(g) || s.guessed >= s.window() || s.entries+dirEntries > s.most {
			return over
		}
		below, o := s.child(d, d.dirs[i]), nothing
		switch {
		case below == from && g.inOrder:
			continue
		case below.listing:
			o = busy // many small directories are listed side by side
		case below.listed:
			below.touched = d.touched
			o = s.take(g, below, 0, 0, nil)
		case below.refused == 0:
			o = s.await(g, below)
		}
		switch o {
		case nothing:
			d.dirStates[i] = fetched
		case busy:
			result = busy
		default:
			return o
		}
	}
	return result
}

// await has a grant wait for the listing of a directory. It pays for the listing if none is under way.
func (s *step) await(g *grant, d *dir) outcome {
	if !d.listing {
		most := min(listPerRead*(d.reads+gain), (s.most-s.entries)/nameEntries)
		switch {
		case g.left == 0 || most <= 0 || most < 2*d.refused:
			return over
		case s.listings >= listsAtOnce:
			return later
		}
		g.left--
		d.listing = true
		s.listings++
		s.entries += most
		s.list = append(s.list, Listing{d.path(), most, d})
	}
	d.parked = append(d.parked, *g)
	s.parked++
	return over
}
