package blockcache

import (
	"iter"
	"math"
)

// adaptive is the policy ADAPTIVE. It sorts the blocks of a directory into three queues, each in the order of last use:
//
//	once     were used once. New blocks push out the oldest of them, so a scan passes through here
//	kept     were used again, or loaded on request. New blocks take their place only for a reader, while once has less than its part
//	leaving  did not fit into the other two. They are evicted first
//
// A block that returns after its eviction is recognized by the [history], which tells its reuse distance. As in LIRS it joins
// kept if there is room, or if the oldest block is overdue. Otherwise it leaves again: so a dataset that is read in epochs keeps
// a fixed part, until nobody reads it any more. Unlike in LIRS, a block is not overdue merely because it is older than that
// distance. In a shuffled epoch that is true for most blocks that the epoch has yet to read.
//
// The part of once follows the returning blocks, as in ARC. Each [Share] has the three queues for itself (policy.go), and a block
// competes with the queues of all shares that it may take room from.
//
// Times and distances are in bytes of blocks that were used, by the clock of the history. What a use is, use.go decides.
type adaptive struct {
	parts parts
	over  queue // blocks that exceed their shares. They are evicted at once
	past  *history
	rows  *rows

	limit    int64   // of the directory
	room     int64   // for once and kept, but for stuck and reserve
	stuck    int64   // bytes in leaving that cannot be evicted for long
	reserve  float64 // bytes that readers have needed at a time, beyond what the directory had left for them
	fraction float64 // of the room, that once may take from kept
	churn    int64   // bytes that returning blocks may take from once, because new ones push its blocks out anyway
	fresh    int64   // bytes of new blocks since one returned
	repeated uint64  // when a block was last used for at least the third time
	period   period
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
	firstFraction, leastFraction, mostFraction = 0.25, 1.0 / 32, 2.0 / 3

	muchOlder   = 32 // a block whose age is so many times another's reuse distance is overdue, whatever the period
	sameUsePart = 16 // a block that returns within this part of the room was evicted in the middle of a use
	churnPart   = 32 // of the room: the most churn
	quietPart   = 8  // of the room: after so many new bytes in a row, nothing is being read again
	reserveLife = 16 // times the room: after so many bytes, the reserve has fallen to 1/e
)

func newAdaptive(past *history, t *rows) *adaptive {
	return &adaptive{parts: parts{newPart(nil, Share{Max: 1})}, rows: t, past: past, fraction: firstFraction, fresh: math.MaxInt64 / 2}
}

func (a *adaptive) touch(b *block) {
	q, grown := a.advance(b)
	if q == nil {
		q = a.arrive(b)
	}
	q.push(b)
	if q.part != nil && q == &q.part.once {
		a.fresh += grown
	}
	if grown > 0 {
		a.admit(b)
	}
}

// advance counts what a block has grown by since its last touch, and returns its queue.
func (a *adaptive) advance(b *block) (q *queue, grown int64) {
	if q, grown = b.queue(), b.charge.Load(); q != nil {
		grown = max(0, grown-b.row.bytes())
	}
	b.standing.last = a.past.advance(grown)
	a.reserve *= 1 - min(1, float64(grown)/float64(reserveLife*max(a.room, 1)))
	return q, grown
}

// join returns the part that a block belongs to now. The caller pushes it there.
func (a *adaptive) join(b *block) *part { return a.parts.of(b.body.entry.share.Load()) }

// arrive returns the queue of a block that is not ranked yet.
func (a *adaptive) arrive(b *block) *queue {
	p, s := a.join(b), &b.standing
	s.began = s.last
	past, known := a.past.take(b.hash())
	if !known || past.distance < uint64(max(a.room/sameUsePart, b.length())) {
		return &p.once
	}
	s.distance, s.earlier, s.proven = past.distance, past.earlier, past.proven
	a.period.add(s.distance)
	a.noteUse(*s)
	a.fresh = 0
	return &p.kept
}

// reuse records that a block is read again.
func (a *adaptive) reuse(b *block) {
	held, s := b.part().holds(b), &b.standing
	s.last = a.past.advance(b.charge.Load())
	s.distance, s.earlier, s.began = max(1, s.last-s.began), s.distance, s.last
	a.noteUse(*s)
	a.join(b).kept.push(b)
	if !held {
		a.admit(b)
	}
	s.proven = b.part().holds(b)
}

// load records that a block was put or found on request. It stays, at the cost of the oldest.
func (a *adaptive) load(b *block) {
	a.advance(b)
	b.standing.began, a.reserve = b.standing.last, 0
	a.past.take(b.hash())
	a.join(b).kept.push(b)
	a.makeRoom(b, func(_ *block, among parts, _ int64) *row { return older(among.oldest()) })
}

// found adds a block to once: so after a restart the cache is as open to new data as to the old.
func (a *adaptive) found(b *block) {
	a.advance(b)
	b.standing.began = b.standing.last
	a.join(b).once.push(b)
}

// succeed adds a block that has the bytes of another one, here or in another directory.
func (a *adaptive) succeed(b *block, old standing) {
	b.standing = old
	b.standing.last = a.past.now()
	if old.distance == 0 {
		a.join(b).once.push(b)
	} else {
		a.join(b).kept.push(b)
	}
	a.admit(b)
}

func (a *adaptive) restore(r *row, class int) {
	p := a.parts[0]
	a.rows.move(r, [...]*queue{&p.leaving, &p.once, &p.kept}[class])
}

// class is that of a row's queue.
func (a *adaptive) class(r *row) int {
	switch q := a.rows.queueOf(r); {
	case q.part == nil || q == &q.part.leaving:
		return leavingClass
	case q == &q.part.once:
		return onceClass
	}
	return keptClass
}

// resize does nothing: the room changes with each touch, see [dir.fitLocked].
func (a *adaptive) resize(int64) {}

func (a *adaptive) coldest() iter.Seq2[int, *row] {
	return func(yield func(int, *row) bool) {
		for _, b := range classes(&a.over) {
			if !yield(leavingClass, b) {
				return
			}
		}
		a.parts.coldest(a.rows)(yield)
	}
}

// evicted records that the evictor has removed a block. If it was one to spare, the room was too large.
func (a *adaptive) evicted(b *block, bytes int64, spared bool) {
	if spared {
		a.reserve = min(a.reserve+float64(bytes), float64(a.room)/2)
	}
	if b.use.read > 0 {
		a.past.add(b.hash(), b.standing, a.rows.count-a.rows.packed, a.rows.packed)
	}
}

// expire gives up the blocks that were last used before a time, unless epochs take longer than that or their share guarantees them.
func (a *adaptive) expire(before uint64) {
	for _, p := range a.parts {
		for p.yields(a.limit) {
			b := older(p.once.coldest, p.kept.coldest)
			if b.last >= before || a.age(b) <= a.period.longest() {
				break
			}
			a.rows.move(b, &p.leaving)
		}
	}
}

// sparedBytes is how many bytes at the end of the order of eviction are expected to be read again: kept, and the part of once.
// While evicted blocks return, that is all of once: it has the first epoch of a dataset.
func (a *adaptive) sparedBytes() int64 {
	held := a.parts.sum((*part).held)
	if a.returning() {
		return held
	}
	once := a.parts.sum(func(p *part) int64 {
		if p.favored() {
			return 0
		}
		return p.once.bytes
	})
	return held - max(0, once-int64(a.fraction*float64(max(a.room, 0))))
}

func (a *adaptive) bytes() int64 { return a.over.bytes + a.parts.sum((*part).bytes) }

// excess is by how much once and kept are too large.
func (a *adaptive) excess() int64 {
	return a.parts.sum((*part).held) - max(0, a.room-a.stuck-int64(a.reserve))
}

// oldest is the block in once or kept that was touched longest ago, or nil.
func (a *adaptive) oldest() *row { return older(a.parts.oldest()) }

// admit makes room for a block that has joined once or kept, or has grown. The block itself may have to leave.
func (a *adaptive) admit(b *block) { a.makeRoom(b, a.loser) }

// makeRoom has blocks leave until b fits into its share and into the directory, or has left itself. loser chooses among parts
// that compete for so much room.
func (a *adaptive) makeRoom(b *block, loser func(b *block, among parts, room int64) *row) {
	p := b.part()
	if p == nil {
		return // it exceeds its share
	}
	if p.terms.Largest > 0 && b.body.entry.info.Length > p.terms.Largest {
		a.over.push(b)
		return
	}
	for p.held() > a.most(p) && p.holds(b) {
		a.rows.move(loser(b, parts{p}, a.most(p)), &p.leaving)
	}
	a.shrink(p)
	for a.excess() > 0 && p.holds(b) {
		rivals, outranked := a.parts.rivals(p, a.limit)
		old := older(rivals.oldest())
		if !outranked {
			old = loser(b, rivals, a.room)
		}
		a.rows.move(old, &a.rows.queueOf(old).part.leaving)
	}
}

// loser is the block that leaves for b, which may be b itself. It learns from the decision.
func (a *adaptive) loser(b *block, among parts, room int64) *row {
	once, kept := among.oldest()
	onceIsSmall := float64(among.sum(func(p *part) int64 { return p.once.bytes })) <= a.fraction*float64(max(room, 0))
	isNew, old := b.queue() == &b.part().once, older(once, kept)
	switch {
	case isNew && kept != nil && onceIsSmall && b.use.hasReader():
		return kept
	case isNew:
		if a.returning() {
			a.churn = min(a.churn+once.bytes(), max(room/churnPart, once.bytes()))
		}
		return once
	case old != b.row && (a.overdue(old, b.standing) || a.superseded(kept, b.standing)):
		if old == kept && !b.standing.proven { // a larger once would have had a hit
			a.shift(old.bytes())
		}
		return old
	case a.churn > 0 && !onceIsSmall:
		a.churn -= once.bytes()
		return once
	}
	a.shift(-b.row.bytes()) // there is more to keep than fits
	return b.row
}

// returning reports whether evicted blocks have returned lately.
func (a *adaptive) returning() bool { return a.fresh < a.room/quietPart }

// shift changes the part of once by so many bytes.
func (a *adaptive) shift(bytes int64) {
	a.fraction = min(max(a.fraction+float64(bytes)/float64(max(a.room, 1)), leastFraction), mostFraction)
}

func (a *adaptive) age(b *row) float64 { return float64(a.past.now() - b.last) }

// overdue reports whether a block is less likely to be used soon than one that has just been used again. In epochs of any order,
// three uses of a block span a whole epoch and the beginning of the present one, and no block is older than that.
func (a *adaptive) overdue(b *row, than standing) bool {
	d := float64(than.distance)
	limit := min(muchOlder*d, max(periodMargin*d, a.period.longest()))
	if than.earlier > 0 {
		limit = min(limit, periodMargin*(d+float64(than.earlier)))
	}
	return a.age(b) > limit
}

func (a *adaptive) noteUse(s standing) {
	if s.earlier > 0 {
		a.repeated = s.last
	}
}

// superseded reports whether the work has moved on from a block that was used repeatedly: between the first two uses of another block,
// neither it nor any other such block was used. The period cannot tell that yet, because it still describes the old work.
func (a *adaptive) superseded(b *row, by standing) bool {
	return b.distance > 0 && by.distance > 0 && max(b.last, a.repeated)+by.distance <= by.began+ChunkSize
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
