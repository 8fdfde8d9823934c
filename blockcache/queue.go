package blockcache

import (
	"iter"
	"slices"
)

// queue is a list of rows, and their size. The zero value is empty.
type queue struct {
	coldest, hottest *row
	blocks           int
	bytes            int64
	part             *part // of the adaptive policy that it belongs to; nil: none

	rows *rows  // that its rows are of; set by the first
	id   uint16 // see row.queue; 0 while it is empty
}

// rows is the table of the block's directory.
func (k *block) rows() *rows { return &k.body.dir.mu.rows }

// queue is the one that the block is in, or nil.
func (k *block) queue() *queue { return k.rows().queueOf(k.row) }

// unrank frees the row of a block, if it has one.
func (k *block) unrank() {
	if k.row != nil {
		k.rows().remove(k.row)
	}
}

func (t *rows) queueOf(r *row) *queue {
	if r == nil || r.queue == 0 {
		return nil
	}
	return t.queues[r.queue-1]
}

// push moves a block to the hot end of the queue and updates its row.
func (q *queue) push(k *block) {
	t := k.rows()
	r := t.of(k)
	r.setStanding(k.standing)
	t.move(r, q)
}

// move moves a row to the hot end of a queue and updates its size.
func (t *rows) move(r *row, q *queue) {
	t.unlink(r)
	if !r.is(rowPacked) {
		r.size = uint64(t.block(r).charge.Load())
	}
	if q.hottest == nil {
		at := slices.Index(t.queues, nil)
		if at < 0 {
			at, t.queues = len(t.queues), append(t.queues, nil)
		}
		t.queues[at], q.rows, q.id, q.coldest = q, t, uint16(at+1), r
	} else {
		q.hottest.hotter, r.colder = r.id, q.hottest.id
	}
	q.hottest, r.queue = r, q.id
	q.blocks++
	q.bytes += r.bytes()
}

// unlink takes a row out of its queue, if it is in one.
func (t *rows) unlink(r *row) {
	q := t.queueOf(r)
	if q == nil {
		return
	}
	colder, hotter := t.at(r.colder), t.at(r.hotter)
	if colder == nil {
		q.coldest = hotter
	} else {
		colder.hotter = r.hotter
	}
	if hotter == nil {
		q.hottest = colder
	} else {
		hotter.colder = r.colder
	}
	q.bytes -= r.bytes()
	if q.blocks--; q.blocks == 0 {
		t.queues[q.id-1], q.id = nil, 0
	}
	r.queue, r.colder, r.hotter = 0, 0, 0
}

// classes yields the rows of the queues, coldest first; the first queue is class 0.
func classes(queues ...*queue) iter.Seq2[int, *row] {
	return func(yield func(int, *row) bool) {
		for class, q := range queues {
			for r := q.coldest; r != nil; r = q.rows.at(r.hotter) {
				if !yield(class, r) {
					return
				}
			}
		}
	}
}
