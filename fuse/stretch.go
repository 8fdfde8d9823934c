package fuse

import (
	"sync/atomic"
	"time"
)

// An append that bypasses the pages ends with the kernel taking the file for as long as it believed it to be, plus the new bytes. If another
// host has shortened the file meanwhile, that is too long, and the next append begins with that length too. The mount cannot prevent it. It
// sees to it that the kernel has no page with zeros behind the true end when such an append ends, and that reads correct the length first.

// stretchWait bounds the wait for the kernel to take the length of an append that was answered. A stat may have corrected it unseen.
const stretchWait = 50 * time.Millisecond

// stretches orders those appends and the reads that reach the end of an open file. Each side writes its field before it looks at the other's.
type stretches struct {
	endRead atomic.Pointer[time.Time] // when such a read was last about to be answered
	pending atomic.Pointer[stretch]   // nil: the kernel has taken the lengths of all
}

// stretch is an append that is about to be answered, or was.
type stretch struct {
	length int64 // that the kernel will take
	at     time.Time
}

// readingEnd is called before a read that reaches the end looks whether the kernel's length is in doubt.
func (s *stretches) readingEnd() { s.endRead.Store(new(time.Now())) }

// over says whether no append is going to change a length that the kernel has now.
func (s *stretches) over(length int64) bool {
	p := s.pending.Load()
	return p == nil || (length >= p.length || time.Since(p.at) > stretchWait) && s.pending.CompareAndSwap(p, nil)
}

// appendsEnded is for a truncation by this host. The kernel sends that only when no append is under way.
func (n node) appendsEnded() {
	if o := n.m.openNodes.find(n.id); o != nil {
		o.stretches.pending.Store(nil)
	}
}

// dropAppended has the kernel drop the pages from an offset on, for an append after which it will take the file for so long. If that is too
// long, a reader that has just got the last page is given a moment: it looks at the length only when it wakes.
func (n node) dropAppended(o *openNode, off, length int64) {
	s := &o.stretches
	s.pending.Store(nil) // the append before has ended, and a read that holds a page must not wait for this one
	for began := time.Now(); ; time.Sleep(blockedAfter) {
		quiet := time.Now().Add(-blockedAfter)
		n.m.notifier.pagesFrom(n.id, max(0, min(off, n.length())))
		if s.pending.Store(&stretch{length, time.Now()}); length <= n.length() {
			return
		}
		n.m.pushes.noteCut(n.id)
		if last := s.endRead.Load(); last == nil || last.Before(quiet) || time.Since(began) > settleWait {
			return
		}
		s.pending.Store(nil)
	}
}
