package fuse

import (
	"context"
	"math"
	"os"
	"slices"
	"sync"

	"goosefs/internal/extent"
)

// The kernel puts written bytes into its page before it sends them. If the mount has that page dropped in between, a reader fills it again
// with the old bytes, and they stay. So a write has those of its pages dropped that were read since pages were dropped.

const refillsMax = 1024

// refills are the ranges of an open file that the kernel has read since then.
type refills struct {
	mu      sync.Mutex
	dropped bool // or nothing is noted
	read    extent.Spans
}

// dropping is called before pages are dropped, from an offset on.
func (r *refills) dropping(from int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropped, r.read = true, r.read.Cut(from)
}

// reading is called before the bytes are read.
func (r *refills) reading(from, to int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.dropped {
		return
	}
	if r.read = r.read.Add(from, to); len(r.read) > refillsMax {
		r.read = r.read.Joined(refillsMax / 2)
	}
}

// written is called when the bytes are stored. It says whether their pages have to be dropped.
func (r *refills) written(from, to int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.read.Within(from, to)) == 0 {
		return false
	}
	page := int64(os.Getpagesize())
	r.read = slices.Concat(r.read.Within(0, from/page*page), r.read.Within((to+page-1)/page*page, math.MaxInt64))
	return true
}

// dropRefilled is for a write that has stored its bytes. It does not wait long if the write itself may hold a page: one that it fills in
// part, or any on older kernels.
func (n node) dropRefilled(off, length int64) {
	if o := n.m.openNodes.find(n.id); o == nil || !o.refills.written(off, off+length) {
		return
	}
	wait := blockedAfter
	if (off|length)%int64(os.Getpagesize()) == 0 && n.m.notifier.expires() {
		wait = settleWait
	}
	runFor(context.Background(), wait, func() { n.m.notifier.pagesIn(n.id, off, length) })
}

// dropBypassed is for a write that has stored its bytes without the kernel's pages. Linux before 6.6 keeps the old ones. Some later versions
// drop them only before the write, so a reader may have filled them again.
func (n node) dropBypassed(off, length int64) {
	runFor(context.Background(), settleWait, func() { n.m.notifier.pagesIn(n.id, off, length) })
}
