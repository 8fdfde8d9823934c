package blockcache

import (
	"iter"
	"math"
)

// adaptive is the policy ADAPTIVE. It sorts the blocks of a directory into three queues, each in the order of last use:
//
//	once     were used once. New blocks push out the oldest of them, so a scan passes through here
//	kept     were used again, or loaded on request. New blocks take their place only while once has less than its share
//	leaving  did not fit into the other two. They are evicted first
//
// A block that returns after its eviction is recognized by the [history], which tells its reuse distance. As in LIRS it joins
// kept if there is room, or if the oldest block is overdue. Otherwise it leaves again: so a dataset that is read in epochs keeps
// a fixed part, until nobody reads it any more. Unlike in LIRS, a block is not overdue merely because it is older than that
// distance. In a shuffled epoch that is true for most blocks that the epoch has yet to read.
//
// The share of once follows the returning blocks, as in ARC.
//
// Times and distances are in bytes of blocks that were used, by the clock of the history. What a use is, use.go decides.
type adaptive struct {
	once, kept, leaving queue
	past                *history

	room    int64   // for once and kept, but for stuck and reserve
	stuck   int64   // bytes in leaving that cannot be evicted for long
	reserve float64 // bytes that readers have needed at a time, beyond what the directory had left for them
	share   float64 // of the room, that once may take from kept
	churn   int64   // bytes that returning blocks may take from once, because new ones push its blocks out anyway
	fresh   int64   // bytes of new blocks since one returned
	period  period
}

// standing is what the adaptive policy knows of a block.
type standing struct {
	began, last uint64 // its latest use, and its latest touch
	distance    uint64 // between its last two uses; 0: it has had one
	earlier     uint64 // the distance before that, or up to twice as much; 0: unknown
	proven      bool   // it was in kept before its latest use
}

// The classes of the queues in the order of eviction.
const (
	leavingClass = iota
	onceClass
	keptClass
)

const (
	firstShare, leastShare, mostShare = 0.25, 1.0 / 32, 2.0 / 3

	muchOlder   = 32 // a block whose age is so many times another's reuse distance is overdue, whatever the period
	sameUsePart = 16 // a block that returns within this part of the room was evicted in the middle of a use
	churnPart   = 32 // of the room: the most churn
	quietPart   = 8  // of the room: after so many new bytes in a row, nothing is being read again
	reserveLife = 16 // times the room: after so many bytes, the reserve has fallen to 1/e
)

func newAdaptive(past *history) *adaptive {
	return &adaptive{past: past, share: firstShare, fresh: math.MaxInt64 / 2}
}

func (a *adaptive) touch(b *block) {
	q, grown := a.advance(b)
	if q == nil {
		q = a.arrive(b)
	}
	q.push(b)
	if q == &a.once {
		a.fresh += grown
	}
	if grown > 0 && q != &a.leaving {
		a.admit(b)
	}
}

// advance counts what a block has grown by since its last touch, and returns its queue.
func (a *adaptive) advance(b *block) (q *queue, grown int64) {
	if q, grown = b.place.queue, b.charge.Load(); q != nil {
		grown = max(0, grown-b.place.bytes)
	}
	b.standing.last = a.past.advance(grown)
	a.reserve *= 1 - min(1, float64(grown)/float64(reserveLife*max(a.room, 1)))
	return q, grown
}

// arrive returns the queue of a block that is not ranked yet.
func (a *adaptive) arrive(b *block) *queue {
	s := &b.standing
	s.began = s.last
	past, known := a.past.take(b.hash())
	if !known || past.distance < uint64(max(a.room/sameUsePart, b.length())) {
		return &a.once
	}
	s.distance, s.earlier, s.proven = past.distance, past.earlier, past.proven
	a.period.add(s.distance)
	a.fresh = 0
	return &a.kept
}

// reuse records that a block is read again.
func (a *adaptive) reuse(b *block) {
	q, s := b.place.queue, &b.standing
	s.last = a.past.advance(b.charge.Load())
	s.distance, s.earlier, s.began = max(1, s.last-s.began), s.distance, s.last
	a.kept.push(b)
	if q != &a.once && q != &a.kept {
		a.admit(b)
	}
	s.proven = b.place.queue == &a.kept
}

// load records that a block was put or found on request. It stays, at the cost of the oldest.
func (a *adaptive) load(b *block) {
	a.advance(b)
	b.standing.began, a.reserve = b.standing.last, 0
	a.past.take(b.hash())
	a.kept.push(b)
	for a.excess() > 0 {
		a.leaving.push(a.oldest())
	}
}

// found adds a block to once: so after a restart the cache is as open to new data as to the old.
func (a *adaptive) found(b *block) {
	a.advance(b)
	b.standing.began = b.standing.last
	a.once.push(b)
}

// succeed adds a block that has the bytes of another one, here or in another directory.
func (a *adaptive) succeed(b *block, old standing) {
	b.standing = old
	b.standing.last = a.past.now()
	if old.distance == 0 {
		a.once.push(b)
	} else {
		a.kept.push(b)
	}
	a.admit(b)
}

func (a *adaptive) remove(b *block) { b.place.remove() }

// resize does nothing: the room changes with each touch, see [dir.fitLocked].
func (a *adaptive) resize(int64) {}

func (a *adaptive) coldest() iter.Seq2[int, *block] { return classes(&a.leaving, &a.once, &a.kept) }

// evicted records that the evictor has removed a block. If it was one to spare, the room was too large.
func (a *adaptive) evicted(b *block, bytes int64, spared bool) {
	if spared {
		a.reserve = min(a.reserve+float64(bytes), float64(a.room)/2)
	}
	if b.use.read > 0 {
		a.past.add(b.hash(), b.standing, a.leaving.blocks+a.once.blocks+a.kept.blocks)
	}
}

// expire gives up the blocks that were last used before a time, unless epochs take longer than that.
func (a *adaptive) expire(before uint64) {
	for b := a.oldest(); b != nil && b.standing.last < before && a.age(b) > a.period.longest(); b = a.oldest() {
		a.leaving.push(b)
	}
}

// sparedBytes is how many bytes at the end of the order of eviction are expected to be read again: kept, and the share of once.
// While evicted blocks return, that is all of once: it has the first epoch of a dataset.
func (a *adaptive) sparedBytes() int64 {
	if a.returning() {
		return a.kept.bytes + a.once.bytes
	}
	return a.kept.bytes + min(a.once.bytes, int64(a.share*float64(max(a.room, 0))))
}

func (a *adaptive) bytes() int64 { return a.leaving.bytes + a.once.bytes + a.kept.bytes }

// excess is by how much once and kept are too large.
func (a *adaptive) excess() int64 {
	return a.once.bytes + a.kept.bytes - max(0, a.room-a.stuck-int64(a.reserve))
}

// oldest is the block in once or kept that was touched longest ago, or nil.
func (a *adaptive) oldest() *block {
	once, kept := a.once.coldest, a.kept.coldest
	if once == nil || kept != nil && kept.standing.last < once.standing.last {
		return kept
	}
	return once
}

// admit makes room for a block that has joined once or kept, or has grown there. The block itself may have to leave.
func (a *adaptive) admit(b *block) {
	for a.excess() > 0 && b.place.queue != &a.leaving {
		if b.place.queue == &a.once {
			a.displaceForNew()
		} else {
			a.displaceForReturning(b)
		}
	}
}

func (a *adaptive) displaceForNew() {
	old := a.kept.coldest
	if old != nil && a.onceIsSmall() {
		a.leaving.push(old)
		return
	}
	if bytes := a.once.coldest.place.bytes; a.returning() {
		a.churn = min(a.churn+bytes, max(a.room/churnPart, bytes))
	}
	a.leaving.push(a.once.coldest)
}

// returning reports whether evicted blocks have returned lately.
func (a *adaptive) returning() bool { return a.fresh < a.room/quietPart }

func (a *adaptive) displaceForReturning(b *block) {
	old := a.oldest()
	switch {
	case old != b && a.overdue(old, b.standing):
		if old.place.queue == &a.kept && !b.standing.proven { // a larger once would have had a hit
			a.shift(old.place.bytes)
		}
	case a.churn > 0 && !a.onceIsSmall():
		old = a.once.coldest
		a.churn -= old.place.bytes
	default: // there is more to keep than fits
		old = b
		a.shift(-b.place.bytes)
	}
	a.leaving.push(old)
}

func (a *adaptive) onceIsSmall() bool {
	return float64(a.once.bytes) <= a.share*float64(max(a.room, 0))
}

// shift changes the share of once by so many bytes.
func (a *adaptive) shift(bytes int64) {
	a.share = min(max(a.share+float64(bytes)/float64(max(a.room, 1)), leastShare), mostShare)
}

func (a *adaptive) age(b *block) float64 { return float64(a.past.now() - b.standing.last) }

// overdue reports whether a block is less likely to be used soon than one that has just been used again. In epochs of any order,
// three uses of a block span a whole epoch and the beginning of the present one, and no block is older than that.
func (a *adaptive) overdue(b *block, than standing) bool {
	d := float64(than.distance)
	limit := min(muchOlder*d, max(periodMargin*d, a.period.longest()))
	if than.earlier > 0 {
		limit = min(limit, periodMargin*(d+float64(than.earlier)))
	}
	return a.age(b) > limit
}

// period describes the reuse distances of the blocks that returned lately.
type period struct {
	mean, deviation float64
	samples         int
}

const (
	periodSamples    = 32    // over which the averages move
	periodDeviations = 2.5   // in a shuffled epoch, distances lie within two mean deviations of their mean
	periodMargin     = 1.125 // readers overtake each other
)

func (p *period) add(distance uint64) {
	d := float64(distance)
	if p.samples == 0 {
		*p = period{mean: d, deviation: d / 4, samples: 1}
		return
	}
	p.samples = min(p.samples+1, periodSamples)
	p.deviation += (math.Abs(d-p.mean) - p.deviation) / float64(p.samples)
	p.mean += (d - p.mean) / float64(p.samples)
}

// longest is the time within which a block is used again if it is read like those that returned.
func (p *period) longest() float64 { return periodMargin * (p.mean + periodDeviations*p.deviation) }
