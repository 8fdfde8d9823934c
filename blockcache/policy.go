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
