package blockcache

import (
	"cmp"
	"iter"
)

// policy ranks the blocks of one directory by how soon they are evicted. It is called under dir.mu and does no I/O. It does
// not evict: a block stays ranked until the evictor has removed it.
type policy interface {
	// touch records that a block was read or put, and adds it if it is new.
	touch(*block)
	// found adds a block that was on disk when the cache was opened. Nothing is known of it but that it was put after the
	// ones found before it.
	found(*block)
	// remove removes a block if it is ranked.
	remove(*block)
	// resize tells how many bytes of blocks remain after the evictor has freed space.
	resize(bytes int64)
	// coldest yields the blocks in order of eviction, each with its class: in all directories, class 0 is evicted before
	// class 1. The policy must not change meanwhile.
	coldest() iter.Seq2[int, *block]
}

// newPolicy returns the policy with a name. NONE has one too, because a smaller quota makes it evict once.
func newPolicy(name string, past *history) policy {
	switch name {
	case ADAPTIVE:
		return newAdaptive(past)
	case TINYLFU:
		return newTinyLFU()
	}
	return &lru{}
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

// position is the place of a block in its policy's queues.
type position struct {
	queue          *queue // nil if the block is unknown
	colder, hotter *block
	bytes          int64  // what the block counts for in the queue
	counted        uint64 // tinyLFU: the number of its last use
}

// queue is a list of blocks, linked through their positions, and their size.
type queue struct {
	coldest, hottest *block
	blocks           int
	bytes            int64
}

// push moves a block to the hot end of the queue and updates its size.
func (q *queue) push(b *block) {
	b.place.remove()
	p := &b.place
	p.queue, p.colder, p.hotter, p.bytes = q, q.hottest, nil, b.charge.Load()
	if q.hottest == nil {
		q.coldest = b
	} else {
		q.hottest.place.hotter = b
	}
	q.hottest = b
	q.blocks++
	q.bytes += p.bytes
}

// remove takes a block out of its queue, if it is in one.
func (p *position) remove() {
	q := p.queue
	if q == nil {
		return
	}
	if p.colder == nil {
		q.coldest = p.hotter
	} else {
		p.colder.place.hotter = p.hotter
	}
	if p.hotter == nil {
		q.hottest = p.colder
	} else {
		p.hotter.place.colder = p.colder
	}
	q.blocks--
	q.bytes -= p.bytes
	p.queue, p.colder, p.hotter = nil, nil, nil
}

// lru evicts the block that was touched longest ago.
type lru struct{ queue queue }

func (l *lru) touch(b *block)  { l.queue.push(b) }
func (l *lru) found(b *block)  { l.queue.push(b) }
func (l *lru) remove(b *block) { b.place.remove() }
func (l *lru) resize(int64)    {}

func (l *lru) coldest() iter.Seq2[int, *block] { return classes(&l.queue) }

// classes yields the blocks of the queues, coldest first; the first queue is class 0.
func classes(queues ...*queue) iter.Seq2[int, *block] {
	return func(yield func(int, *block) bool) {
		for class, q := range queues {
			for b := q.coldest; b != nil; b = b.place.hotter {
				if !yield(class, b) {
					return
				}
			}
		}
	}
}
