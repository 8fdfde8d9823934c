package fuse

import (
	"context"
	"os"
	"sync/atomic"
	"time"
)

// stretches keeps appends from uncovering zeros.
//
// An append that bypasses the pages ends with the kernel taking the file for as long as it believed it to be, plus the new bytes. If another
// host has shortened the file meanwhile, that is too long, and the next append begins with that length too. The mount cannot prevent it. But
// the kernel fills a short read with zeros, so it must have no such page when the append ends. Invariants:
//
//   - An append is answered only after a drop of those pages during which no short read was answered.
//   - From then until the kernel is seen to have its length, the append is pending. While a pending one is too long, no short read is answered.
//   - The kernel takes no smaller length meanwhile, so that of the append cannot come and go unseen.
//   - When one that is too long ends, the kernel's length is in doubt, and a short read corrects it first (lengths.go).
//
// Newer kernels drop the append's own pages before they take its length. So a read of such a page holds the append up, and is answered once
// that is seen: the page will be gone in time.
//
// No rule depends on time: a read whose wait runs out fails. Each side writes its field before it looks at the other's.
type stretches struct {
	endReads atomic.Uint64           // short reads that were about to be answered
	pending  atomic.Pointer[stretch] // nil: the kernel has taken the lengths of all appends
	waiting  atomic.Int32            // reads that hold pages, and wait to see the pending append end
	spared   uint64                  // endReads at the last pause for readers; guarded by [openNode.following]
}

// stretch is an append that is about to be answered, or was.
type stretch struct {
	from, to int64 // where the kernel believes it to be
	thread   uint32
	heldUp   atomic.Int32 // by so many reads. Meanwhile it cannot end, and the kernel may take a smaller length
}

// overshoots returns the pending append, if it is going to make the kernel's length larger than this one.
func (s *stretches) overshoots(length int64) *stretch {
	if p := s.pending.Load(); p != nil && p.to > length {
		return p
	}
	return nil
}

// mayEnd reports whether the append may set its length at any moment. p may be nil.
func (p *stretch) mayEnd() bool { return p != nil && p.heldUp.Load() == 0 }

// endStretch notes that an append is no longer pending. p may be nil.
func (n node) endStretch(o *openNode, p *stretch) {
	if p != nil && p.to > n.length() {
		n.m.pushes.noteCut(n.id)
	}
	o.stretches.pending.CompareAndSwap(p, nil)
}

// appendsEnded is for a request that the kernel sends only when no append is under way, and whose answer sets the length.
func (n node) appendsEnded() {
	if o := n.m.openNodes.find(n.id); o != nil {
		n.endStretch(o, o.stretches.pending.Load())
	}
}

// stretchWait is for those who lose nothing if they do not see an append end.
const stretchWait = 10 * blockedAfter

// awaitStretch waits for an append to end. It returns early, with stuck set, if blocked says so and the append is still pending afterwards.
// blocked alone proves nothing: the append may have ended long ago, and its thread may wait in another call.
func (n node) awaitStretch(o *openNode, p *stretch, wait time.Duration, blocked func() bool) (ended, stuck bool) {
	waiting, stop := context.WithTimeout(context.Background(), wait)
	defer stop()
	var suspected, proven atomic.Bool
	over := func() bool { return o.stretches.pending.Load() != p }
	runUntil(func() bool {
		if blocked() {
			suspected.Store(true)
		}
		return over() || waiting.Err() != nil
	}, func() { // a directory on the way may be locked
		taken, suspectedBefore := false, false
		found := n.m.notifier.watchLength(waiting, n.hostPath(), n.ino(), func(length int64) (done, stat bool) {
			taken = length >= p.to
			proven.Store(!taken && suspectedBefore)
			suspectedBefore = suspected.Load()
			return taken || over() || proven.Load(), false
		})
		if taken || !found { // without a path, the kernel's length cannot be seen
			n.endStretch(o, p)
		}
	})
	return over(), proven.Load()
}

// settleStretch gives an append that overshoots a moment to end.
func (n node) settleStretch(o *openNode) {
	if p := o.stretches.overshoots(n.length()); p != nil {
		n.awaitStretch(o, p, stretchWait, func() bool { return false })
	}
}

// passStretch is [node.confirmEnd] while an append overshoots. Readahead gives way soon: the kernel then asks again for each page that is needed.
func (n node) passStretch(o *openNode, p *stretch, off int64, size int) (confirmed bool, err error) {
	wait, readahead := shortenWait, size > os.Getpagesize()
	if readahead {
		wait = stretchWait
	}
	o.stretches.waiting.Add(1)
	defer o.stretches.waiting.Add(-1)
	ended, holdsUp := n.awaitStretch(o, p, wait, func() bool {
		return off < p.to && p.from < off+int64(size) && n.m.callers.Blocked(p.thread)
	})
	switch {
	case ended:
		return false, nil
	case readahead || !holdsUp:
		return false, errUnconfirmed
	}
	p.heldUp.Add(1)
	defer p.heldUp.Add(-1)
	n.m.pushes.noteCut(n.id)
	_, err = n.shorten(shortenWait)
	return err == nil && o.stretches.pending.Load() == p, err
}

// dropAppended has the kernel drop the pages from an offset on, for a thread's append that the kernel believes to be in a range.
// The caller holds o.following.
func (n node) dropAppended(o *openNode, off, from, to int64, thread uint32) {
	s := &o.stretches
	n.endStretch(o, s.pending.Load()) // the append before has ended, and a read that holds a page must not wait for this one
	o.awaitStats()
	for {
		reads := s.endReads.Load()
		drop := n.m.notifier.pagesFrom
		if !o.read.Load() {
			drop = n.m.notifier.idlePagesFrom
		}
		drop(n.id, max(0, min(off, n.length())))
		if s.pending.Store(&stretch{from: from, to: to, thread: thread}); to <= n.length() {
			return
		}
		if s.endReads.Load() != reads {
			n.endStretch(o, s.pending.Load())
			continue
		}
		if reads != s.spared { // a reader inside the kernel looks at the length just after it has got its pages
			s.spared = reads
			time.Sleep(blockedAfter)
		}
		return
	}
}
