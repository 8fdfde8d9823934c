package blockcache

import (
	"iter"
	"math/bits"
	"slices"
)

// tinyLFU is the order of W-TinyLFU (Einziger, Friedman, Manes 2017), with the
// segments and shares of Caffeine: a newcomer passes through a small window;
// when it leaves that, it takes the place of the coldest block in probation
// only if it was used more often as far as a sketch remembers; what is used
// again in probation is protected. So a scan, of which each block is used once,
// passes by what was used twice.
//
// Caffeine evicts the loser. Here it is rejected: ranked first to go, and kept
// until the evictor wants space. Used again meanwhile it goes to probation
// without another comparison, so that a new hot set prevails against the counts of
// an old one. The three other segments hold what is meant to stay, which is what
// the evictor leaves (the low watermark), less a reserve: the blocks that were
// rejected last outlive a round and have time to be used again.
//
// Caffeine moves the border of the window by the hit ratio and admits a few
// losers at random, against floods of colliding keys. Neither is done: what
// happens depends on the touches alone, file ids are the masters', and what is
// rejected is a window of recent blocks, and a larger one.
type tinyLFU struct {
	window, probation, protected, rejected queue

	rows   *rows
	keep   int64 // bytes that are meant to stay
	sketch *sketch
	uses   uint64 // counted so far, see isUse; the clock of standing.last
}

const (
	windowShare    = 0.01 // of what is meant to stay
	protectedShare = 0.80 // of the rest
	keepShare      = 0.90 // of what the evictor leaves
)

// A block is read and put in many steps of up to a MiB, which are one use: a
// touch counts only after usesBetween uses of other blocks. That is the greater
// the more blocks there are, and above the number of files read at once.
const (
	blocksPerUseBetween = 4
	maxUsesBetween      = 64
)

func newTinyLFU(t *rows) *tinyLFU { return &tinyLFU{rows: t, sketch: newSketch()} }

func (t *tinyLFU) touch(b *block) {
	use := t.isUse(b)
	if use {
		t.uses++
		b.standing.last = t.uses
		t.sketch.add(b.hash())
	}
	q := b.queue()
	switch {
	case q == nil:
		t.window.push(b)
	case q == &t.rejected && use:
		t.probation.push(b)
	case q == &t.probation && use:
		t.protected.push(b)
	default:
		q.push(b)
	}
	t.rebalance()
}

// isUse says whether a touch counts.
func (t *tinyLFU) isUse(b *block) bool {
	between := uint64(min(t.blocks()/blocksPerUseBetween, maxUsesBetween))
	return b.queue() == nil || t.uses-b.standing.last >= max(between, 1)
}

func (t *tinyLFU) blocks() int {
	return t.window.blocks + t.probation.blocks + t.protected.blocks + t.rejected.blocks
}

// found makes no newcomer: those that were put last would lose against equals.
// With nothing known of uses, all in probation go by age.
func (t *tinyLFU) found(b *block) {
	b.standing.last = t.uses - maxUsesBetween // its first touch is a use
	t.probation.push(b)
	t.rebalance()
}

func (t *tinyLFU) restore(r *row, _ int) {
	r.last = t.uses - maxUsesBetween
	t.rows.move(r, &t.probation)
	t.rebalance()
}

func (t *tinyLFU) resize(bytes int64) {
	t.keep = int64(keepShare * float64(bytes))
	t.rebalance()
}

// coldest ends with the window: its few blocks are those being put.
func (t *tinyLFU) coldest() iter.Seq2[int, *row] {
	return classes(&t.rejected, &t.probation, &t.protected, &t.window)
}

// rebalance brings the segments back to their sizes.
func (t *tinyLFU) rebalance() {
	t.sketch.fit(t.blocks())
	for t.protected.bytes > int64(protectedShare*float64(t.main())) {
		t.rows.move(t.protected.coldest, &t.probation)
	}
	for t.window.bytes > t.keep-t.main() && t.window.blocks > 1 {
		newcomer := t.window.coldest
		t.rows.move(newcomer, &t.probation)
		t.admit(newcomer)
	}
	for t.excess() > 0 {
		t.rows.move(t.probation.coldest, &t.rejected) // blocks in it have grown, or less is meant to stay
	}
}

// admit makes room for a newcomer in probation as long as it was used more often
// than the coldest there; otherwise the newcomer is rejected.
func (t *tinyLFU) admit(newcomer *row) {
	uses := t.sketch.count(t.rows.hash(newcomer))
	for t.excess() > 0 {
		victim := t.probation.coldest
		if victim == newcomer || t.sketch.count(t.rows.hash(victim)) >= uses {
			t.rows.move(newcomer, &t.rejected)
			return
		}
		t.rows.move(victim, &t.rejected)
	}
}

// main is what probation and protected may take. The window's share is its own, so that a block that grows there
// drives out nothing without a comparison; and that one block may be larger than the window.
func (t *tinyLFU) main() int64 { return t.keep - int64(windowShare*float64(t.keep)) }

// excess is by how much they take more. Protected alone never does.
func (t *tinyLFU) excess() int64 { return t.probation.bytes + t.protected.bytes - t.main() }

// hash names a block to the sketch and the history: the same before and after it was evicted.
func (b *block) hash() uint64 { return blockHash(b.body.entry.info.ID, b.index) }

func (t *rows) hash(r *row) uint64 {
	if k := t.block(r); k != nil {
		return k.hash()
	}
	return blockHash(r.file, 0)
}

func blockHash(id, index int64) uint64 { return mix(mix(uint64(id)) + uint64(index)) }

// mix is the finalizer of splitmix64.
func mix(x uint64) uint64 {
	x += 0x9E3779B97F4A7C15
	x = (x ^ x>>30) * 0xBF58476D1CE4E5B9
	x = (x ^ x>>27) * 0x94D049BB133111EB
	return x ^ x>>31
}

// sketch remembers about how often things were used lately, those that are not
// cached included: a count-min sketch of counters up to 15. The four counters
// of a thing lie in one cache line. After countsPerWord × len(table) counts all are
// halved, so that what is no longer used is forgotten.
type sketch struct {
	table  []uint64 // of 16 counters each; the length is a power of two
	counts int      // since the last halving
}

const (
	lineWords     = 8  // words in a cache line
	countsPerWord = 10 // before all counters are halved
)

func newSketch() *sketch { return &sketch{table: make([]uint64, lineWords)} }

// fit makes the table large enough for a number of things. It doubles: each
// line is taken twice, so that what was counted stays counted.
func (s *sketch) fit(things int) {
	for len(s.table) < things {
		s.table = slices.Concat(s.table, s.table)
		s.counts *= 2
	}
}

// at is where the i-th of a thing's four counters is.
func (s *sketch) at(hash uint64, i int) (word *uint64, shift int) {
	line := int(hash&uint64(len(s.table)/lineWords-1)) * lineWords
	pick := hash >> (32 + 8*i)
	return &s.table[line+2*i+int(pick&1)], int(pick>>1&15) * 4
}

func (s *sketch) add(hash uint64) {
	added := false
	for i := range 4 {
		word, shift := s.at(hash, i)
		if *word>>shift&15 < 15 {
			*word += 1 << shift
			added = true
		}
	}
	if added {
		s.counts++
	}
	if s.counts >= countsPerWord*len(s.table) {
		s.halve()
	}
}

func (s *sketch) count(hash uint64) uint64 {
	least := uint64(15)
	for i := range 4 {
		word, shift := s.at(hash, i)
		least = min(least, *word>>shift&15)
	}
	return least
}

// halve rounds down. What is lost by that is taken off the counts, a quarter for each of four counters.
func (s *sketch) halve() {
	const ones, sevens = 0x1111111111111111, 0x7777777777777777
	odd := 0
	for i, word := range s.table {
		odd += bits.OnesCount64(word & ones)
		s.table[i] = word >> 1 & sevens
	}
	s.counts = (s.counts - odd/4) / 2
}
