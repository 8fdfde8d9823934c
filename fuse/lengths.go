package fuse

import (
	"context"
	"fmt"
	"math"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// The kernel has its own length of a file. It drops the attributes of an answer that crosses a notice or a write, so that length may lag.
// If it is too small, a program gets SIGBUS or a short read below the length that stat has told it. If it is too large, the kernel fills
// a short read with zeros, and a program gets those.

// length is that of the bytes which are read; -1: it is not known.
func (n node) length() int64 {
	if f := n.draft(); f != nil {
		return f.Info().Length
	}
	if o := n.opened(); o != nil && o.version.Load() != nil {
		return o.version.Load().Length
	}
	return -1
}

// lengthen lets programs reach so many bytes of an open file. The kernel must have no outdated page of it.
func (n node) lengthen(o *openNode, length int64) {
	if length == 0 || n.length() < length {
		return
	}
	n.m.notifier.lengthen(n.id, length)
	o.reached.Store(length)
	if n.length() < length { // it has been cut just now
		n.m.pushes.noteCut(n.id)
	}
}

// showWritten is lengthen for a stat of a file that is written here: the kernel takes the length of a write only when that is over.
func (n node) showWritten(length int64) {
	if o, opens := n.m.openNodes.count(n.id); opens > 1 && o.reached.Load() != length && n.draft() != nil {
		o.refills.dropping(length)
		n.lengthen(o, length)
	}
}

// showAttributes is [node.show] for an answer with attributes, which a read that holds pages may be waiting for: see [openNode.shorten] and
// [openNode.passStretch]. Such an answer must not wait for a drop of pages. shown says whether the pages are up to date. If not, the answer cannot
// make the file longer. thread is the caller of a stat, and entry says that there is none.
func (n node) showAttributes(info client.Info, entry bool, thread uint32) (_ client.Info, shown bool) {
	o := n.opened()
	if o == nil {
		return n.show(info), true
	}
	believed, own := o.overlong.Load(), !entry && n.m.notifier.asks(thread) && o.asked.Load() != nil
	if own { // an earlier one may still clear what is behind its length
		info.Length = min(info.Length, o.cleared.Load())
		o.cleared.Store(info.Length)
	}
	watched := believed != 0 || o.stretches.waiting.Load() > 0 // a read looks the file up to see the kernel's length
	if shown = !own && info.Length >= believed && !(entry && watched); shown {
		info = n.show(info)
	}
	if shown && !entry { // a reader waits here, before it locks pages
		o.settleStretch()
	}
	if !shown && info.Length >= believed || o.stretches.overshoots(info.Length).mayEnd() {
		n.m.notifier.attributes(n.id, syscall.S_IFREG) // so the kernel drops those of this answer
	}
	return info, shown
}

// lengthNow is a file's length, and how often it has become shorter.
type lengthNow struct {
	length int64
	cuts   uint32
}

// mayBeShorter says whether the kernel may take an open file for longer than it is.
func (o *openNode) mayBeShorter() (now lengthNow, may bool) {
	p := o.n.m.pushes.of(o.n.id)
	now.cuts = p.cuts
	if f := o.n.draft(); f != nil {
		now.cuts += f.Cuts()
	}
	now.length = o.n.length()
	return now, now.length >= 0 && (now.cuts != p.shortened.cuts || now.length < p.shortened.length)
}

// shortenWait only ends a deadlock, in which a directory on the way to the file is locked by a call that waits for the read. It has to
// outlast a busy host: the read fails then.
const shortenWait = 10 * time.Second

// errUnconfirmed is why a read fails that the kernel would fill with zeros.
var errUnconfirmed = fmt.Errorf("the file has become shorter, and the kernel does not take its new length: %w", syscall.EIO)

// confirmEnd is called before a read into pages is answered short. It reports whether the kernel takes the file for no
// longer than it is, and did so all along. Otherwise the read is repeated.
func (o *openNode) confirmEnd(off int64, size int) (confirmed bool, err error) {
	if o == nil {
		return true, nil
	}
	o.stretches.endReads.Add(1)
	if p := o.stretches.overshoots(o.n.length()); p != nil {
		return o.passStretch(p, off, size)
	}
	doubted, err := o.shorten(shortenWait)
	return !doubted, err
}

// shorten returns when the kernel takes an open file for no longer than it is, and fails if that takes too long. It says whether that was
// in doubt. Only a stat makes the kernel ask. That sets the length, and then waits for the pages that are being read. So the caller may hold some.
func (o *openNode) shorten(wait time.Duration) (doubted bool, err error) {
	if _, doubted = o.mayBeShorter(); !doubted {
		return false, nil
	}
	o.shortening.Lock()
	defer o.shortening.Unlock()
	now, doubted := o.mayBeShorter()
	if !doubted { // another read has seen to it
		return true, nil
	}
	defer o.overlong.Store(0)
	o.overlong.Store(-1)
	o.n.m.notifier.attributes(o.n.id, syscall.S_IFREG) // answers with an earlier length may be on their way
	waiting, stop := context.WithTimeout(context.Background(), wait)
	defer stop()
	over := make(chan struct{})
	earlier := o.asked.Swap(&over)
	if earlier == nil || isClosed(*earlier) {
		o.cleared.Store(math.MaxInt64)
	}
	go func() { // a directory on the way may be locked
		defer close(over)
		o.askUntilShort(waiting, stop)
		if stop(); earlier != nil {
			<-*earlier
		}
	}()
	if <-waiting.Done(); waiting.Err() == context.DeadlineExceeded {
		return true, errUnconfirmed
	}
	o.n.m.pushes.noteShortened(o.n.id, now)
	return true, nil
}

// askUntilShort calls short when the kernel has a length that is not too large, or an append is about to change it. The end of that append
// raises the doubt again.
func (o *openNode) askUntilShort(ctx context.Context, short func()) {
	believed := int64(-1)
	var earlier *stretch // that was pending before the kernel's length was read
	o.n.m.notifier.watchLength(ctx, o.n.hostPath(), o.n.ino(), func(length int64) (done, stat bool) {
		p := o.stretches.overshoots(o.n.length())
		if p != nil && p == earlier && length >= p.to {
			o.endStretch(p)
		}
		if earlier = p; p.mayEnd() && length < p.to || length <= o.n.length() ||
			!o.overlong.CompareAndSwap(believed, length) { // which fails if nobody waits any more
			short()
			return true, false
		}
		believed = length
		return false, true
	})
}

// showShorter is [openNode.shorten] for a caller that holds no pages. It waits for the stats too.
func (o *openNode) showShorter() {
	if o != nil {
		o.settleStretch()
		_, _ = o.shorten(shortenWait) // or the next short read tries again
		o.awaitStats()
	}
}

// awaitStats waits for those of [openNode.shorten]. Each clears what is behind the length that it has set, even if the file has grown again
// by then.
func (o *openNode) awaitStats() {
	if asked := o.asked.Load(); asked != nil {
		select {
		case <-*asked:
		case <-time.After(settleWait):
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// dropPagesLater is for a file that changes after it has become shorter. The stat of a program may have set that length, and be late.
func (n node) dropPagesLater(o *openNode) {
	if n.m.pushes.of(n.id).cuts == 0 || o.dropDue.Swap(true) {
		return
	}
	time.AfterFunc(repeatAfter, func() {
		if o.dropDue.Store(false); n.m.serving.Err() == nil {
			o.refills.dropping(0)
			n.m.notifier.pages(n.id)
		}
	})
}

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
func (o *openNode) endStretch(p *stretch) {
	if p != nil && p.to > o.n.length() {
		o.n.m.pushes.noteCut(o.n.id)
	}
	o.stretches.pending.CompareAndSwap(p, nil)
}

// appendsEnded is for a request that the kernel sends only when no append is under way, and whose answer sets the length.
func (o *openNode) appendsEnded() {
	if o != nil {
		o.endStretch(o.stretches.pending.Load())
	}
}

// stretchWait is for those who lose nothing if they do not see an append end.
const stretchWait = 10 * blockedAfter

// awaitStretch waits for an append to end. It returns early, with stuck set, if blocked says so and the append is still pending afterwards.
// blocked alone proves nothing: the append may have ended long ago, and its thread may wait in another call.
func (o *openNode) awaitStretch(p *stretch, wait time.Duration, blocked func() bool) (ended, stuck bool) {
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
		found := o.n.m.notifier.watchLength(waiting, o.n.hostPath(), o.n.ino(), func(length int64) (done, stat bool) {
			taken = length >= p.to
			proven.Store(!taken && suspectedBefore)
			suspectedBefore = suspected.Load()
			return taken || over() || proven.Load(), false
		})
		if taken || !found { // without a path, the kernel's length cannot be seen
			o.endStretch(p)
		}
	})
	return over(), proven.Load()
}

// settleStretch gives an append that overshoots a moment to end.
func (o *openNode) settleStretch() {
	if p := o.stretches.overshoots(o.n.length()); p != nil {
		o.awaitStretch(p, stretchWait, func() bool { return false })
	}
}

// passStretch is [openNode.confirmEnd] while an append overshoots. Readahead gives way soon: the kernel then asks again for each
// page that is needed.
func (o *openNode) passStretch(p *stretch, off int64, size int) (confirmed bool, err error) {
	wait, readahead := shortenWait, size > os.Getpagesize()
	if readahead {
		wait = stretchWait
	}
	o.stretches.waiting.Add(1)
	defer o.stretches.waiting.Add(-1)
	ended, holdsUp := o.awaitStretch(p, wait, func() bool {
		return off < p.to && p.from < off+int64(size) && o.n.m.callers.Blocked(p.thread)
	})
	switch {
	case ended:
		return false, nil
	case readahead || !holdsUp:
		return false, errUnconfirmed
	}
	p.heldUp.Add(1)
	defer p.heldUp.Add(-1)
	o.n.m.pushes.noteCut(o.n.id)
	_, err = o.shorten(shortenWait)
	return err == nil && o.stretches.pending.Load() == p, err
}

// dropAppended has the kernel drop the pages from an offset on, for a thread's append that the kernel believes to be in a range.
// The caller holds o.following.
func (o *openNode) dropAppended(off, from, to int64, thread uint32) {
	s := &o.stretches
	o.endStretch(s.pending.Load()) // the append before has ended, and a read that holds a page must not wait for this one
	o.awaitStats()
	for {
		reads := s.endReads.Load()
		drop := o.n.m.notifier.pagesFrom
		if !o.read.Load() {
			drop = o.n.m.notifier.idlePagesFrom
		}
		drop(o.n.id, max(0, min(off, o.n.length())))
		if s.pending.Store(&stretch{from: from, to: to, thread: thread}); to <= o.n.length() {
			return
		}
		if s.endReads.Load() != reads {
			o.endStretch(s.pending.Load())
			continue
		}
		if reads != s.spared { // a reader inside the kernel looks at the length just after it has got its pages
			s.spared = reads
			time.Sleep(blockedAfter)
		}
		return
	}
}
