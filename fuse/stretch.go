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

// awaitStretch reports whether an append has ended, after a wait that enough may cut short.
func (n node) awaitStretch(o *openNode, p *stretch, wait time.Duration, enough func() bool) bool {
	waiting, stop := context.WithTimeout(context.Background(), wait)
	defer stop()
	ended := func() bool { return o.stretches.pending.Load() != p }
	runUntil(func() bool { return ended() || waiting.Err() != nil || enough() }, func() { // a directory on the way may be locked
		taken := false
		found := n.m.notifier.watchLength(waiting, n.hostPath(), n.ino(), func(length int64) (done, stat bool) {
			taken = length >= p.to
			return taken || ended(), false
		})
		if taken || !found { // without a path, the kernel's length cannot be seen
			n.endStretch(o, p)
		}
	})
	return ended()
}

// settleStretch gives an append that overshoots a moment to end.
func (n node) settleStretch(o *openNode) {
	if p := o.stretches.overshoots(n.length()); p != nil {
		n.awaitStretch(o, p, stretchWait, func() bool { return false })
	}
}

// passStretch is [node.confirmEnd] while an append overshoots. Readahead gives way soon: the kernel then asks again for each page that is needed.
func (n node) passStretch(o *openNode, p *stretch, off int64, size int) (confirmed bool, err error) {
	wait, readahead, holdsUp := shortenWait, size > os.Getpagesize(), false
	if readahead {
		wait = stretchWait
	}
	ended := n.awaitStretch(o, p, wait, func() bool {
		holdsUp = off < p.to && p.from < off+int64(size) && n.m.callers.Blocked(p.thread)
		return holdsUp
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
