package blockcache

import (
	"cmp"
	"iter"
	"math"
	"slices"
)

// policy ranks the blocks of one directory by how soon they are evicted. It is called under dir.mu and does no I/O. It does
// not evict: a block stays ranked until the evictor has removed it.
type policy interface {
	// touch records that a block was read or put, and adds it if it is new.
	touch(*block)
	// found adds a block that was on disk when the cache was opened. Nothing is known of it but that it was put after the
	// ones found before it.
	found(*block)
	// restore adds a row from the catalog, which had a class of the adaptive policy. Rows come in the order of their last touch.
	restore(r *row, class int)
	// resize tells how many bytes of blocks remain after the evictor has freed space.
	resize(bytes int64)
	// coldest yields the blocks in order of eviction, each with its class: in all directories, class 0 is evicted before
	// class 1. The policy must not change meanwhile.
	coldest() iter.Seq2[int, *row]
}

// newPolicy returns the policy with a name. NONE has one too, because a smaller quota makes it evict once.
func newPolicy(name string, past *history, t *rows) policy {
	switch name {
	case ADAPTIVE:
		return newAdaptive(past, t)
	case TINYLFU:
		return newTinyLFU(t)
	}
	return &lru{rows: t}
}

// heat makes blocks of different directories comparable: first by the class from the policy, then by the time of last use.
// touched counts touches of the whole cache; dir.cold raises it to that of the blocks that are evicted earlier, so that the
// order within a directory stays.
type heat struct {
	class   int
	touched uint64
}

func (h heat) compare(other heat) int {
	return cmp.Or(cmp.Compare(h.class, other.class), cmp.Compare(h.touched, other.touched))
}

// lru evicts the block that was touched longest ago.
type lru struct {
	rows  *rows
	queue queue
}

func (l *lru) touch(b *block)        { l.queue.push(b) }
func (l *lru) found(b *block)        { l.queue.push(b) }
func (l *lru) restore(r *row, _ int) { l.rows.move(r, &l.queue) }
func (l *lru) resize(int64)          {}

func (l *lru) coldest() iter.Seq2[int, *row] { return classes(&l.queue) }

// part is what the adaptive policy has of one share in one directory, or of the files that are in none.
type part struct {
	once, kept, leaving queue

	share *share // nil: the files that are in none
	terms Share
}

func newPart(s *share, terms Share) *part {
	p := &part{share: s, terms: terms}
	p.once.part, p.kept.part, p.leaving.part = p, p, p
	return p
}

// part is the one that a ranked block is in, or nil.
func (k *block) part() *part { return k.queue().part }

// parts are all of a directory, by priority. The first is that of the files in no share.
type parts []*part

// held is the size of the blocks that are meant to stay.
func (p *part) held() int64 { return p.once.bytes + p.kept.bytes }

func (p *part) bytes() int64 { return p.held() + p.leaving.bytes }

// favored reports whether the part loses blocks only to other blocks, and none to the low watermark.
func (p *part) favored() bool { return p.terms.Min > 0 || p.terms.Priority > 0 }

// holds reports whether a block is meant to stay.
func (p *part) holds(b *block) bool {
	return p != nil && (b.queue() == &p.once || b.queue() == &p.kept)
}

// yields reports whether the part keeps its guarantee without its oldest block, in a directory with a limit.
func (p *part) yields(limit int64) bool {
	b := older(p.once.coldest, p.kept.coldest)
	return b != nil && float64(p.held()-b.bytes()) >= p.terms.Min*float64(limit)
}

// older is the block that was touched earlier. Either may be nil.
func older(a, b *row) *row {
	if a == nil || b != nil && b.last < a.last {
		return b
	}
	return a
}

// of is the part for the blocks of a share.
func (ps parts) of(s *share) *part {
	for _, p := range ps {
		if p.share == s {
			return p
		}
	}
	return ps[0]
}

func (ps parts) sum(of func(*part) int64) (n int64) {
	for _, p := range ps {
		n += of(p)
	}
	return n
}

// oldest returns the oldest blocks of all once and of all kept. Either may be nil.
func (ps parts) oldest() (once, kept *row) {
	for _, p := range ps {
		once, kept = older(once, p.once.coldest), older(kept, p.kept.coldest)
	}
	return once, kept
}

// rivals are the parts from which own may take room: of those above their guarantees, the ones with the lowest
// priority. If own outranks them, by its priority or its guarantee, it need not compete, and is not among them.
func (ps parts) rivals(own *part, limit int64) (rivals parts, outranked bool) {
	lowest := own.terms.Priority
	entitled := own.terms.Min > 0 && float64(own.held()) <= own.terms.Min*float64(limit)
	if entitled {
		lowest = math.MaxInt
	}
	for _, p := range ps {
		if p != own && p.terms.Priority <= lowest && p.yields(limit) {
			lowest, rivals = p.terms.Priority, append(rivals, p)
		}
	}
	if len(rivals) > 0 && (entitled || lowest < own.terms.Priority) {
		return rivals, true
	}
	return append(rivals, own), false
}

// coldest yields all blocks in the order of eviction, with their classes. Favored parts come last, each with classes of its own.
func (ps parts) coldest(t *rows) iter.Seq2[int, *row] {
	return func(yield func(int, *row) bool) {
		var room [4]*row
		for class := leavingClass; class <= keptClass; class++ {
			heads := room[:0]
			for _, p := range ps {
				if q := [...]*queue{&p.leaving, &p.once, &p.kept}[class]; q.coldest != nil && (class == leavingClass || !p.favored()) {
					heads = append(heads, q.coldest)
				}
			}
			if !t.merge(heads, func(b *row) bool { return yield(class, b) }) {
				return
			}
		}
		for i, p := range ps {
			if !p.favored() {
				continue
			}
			for class, b := range classes(&p.once, &p.kept) {
				if !yield(keptClass+1+2*i+class, b) {
					return
				}
			}
		}
	}
}

// merge yields the blocks of the queues that begin with heads, the oldest first. It is false if yield was.
func (t *rows) merge(heads []*row, yield func(*row) bool) bool {
	for len(heads) > 0 {
		first := 0
		for i, b := range heads {
			if b.last < heads[first].last {
				first = i
			}
		}
		if !yield(heads[first]) {
			return false
		}
		if heads[first] = t.at(heads[first].hotter); heads[first] == nil {
			heads = slices.Delete(heads, first, first+1)
		}
	}
	return true
}
