package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/client"
)

// The kernel has its own length of a file. It drops the attributes of an answer that crosses a notice or a write, so that length may lag.
// If it is too small, a program gets SIGBUS or a short read below the length that stat has told it. If it is too large, the kernel fills
// a short read with zeros, and a program gets those.

// length is that of the bytes which are read; -1: it is not known.
func (n node) length() int64 {
	if f := n.draft(); f != nil {
		return f.Info().Length
	}
	if o := n.m.openNodes.find(n.id); o != nil && o.version.Load() != nil {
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

// showAttributes is [node.show] for an answer with attributes, which a read that holds pages may be waiting for: see [node.shorten]. shown
// says whether the pages are up to date. If not, the answer cannot make the file longer. entry says that it is no answer to a stat.
func (n node) showAttributes(info client.Info, entry bool) (_ client.Info, shown bool) {
	var believed int64
	if o := n.m.openNodes.find(n.id); o != nil {
		believed = o.overlong.Load()
	}
	switch {
	case info.Length < believed:
	case entry && believed != 0:
		n.m.notifier.attributes(n.id, syscall.S_IFREG) // so the kernel drops those of this answer
	default:
		return n.show(info), true
	}
	return info, false
}

// lengthNow is a file's length, and how often it has become shorter.
type lengthNow struct {
	length int64
	cuts   uint32
}

// mayBeShorter says whether the kernel may take an open file for longer than it is.
func (n node) mayBeShorter() (now lengthNow, may bool) {
	p := n.m.pushes.of(n.id)
	now.cuts = p.cuts
	if f := n.draft(); f != nil {
		now.cuts += f.Cuts()
	}
	now.length = n.length()
	return now, now.length >= 0 && (now.cuts != p.shortened.cuts || now.length < p.shortened.length)
}

// shortenWait only ends a deadlock, in which a directory on the way to the file is locked by a call that waits for the read. It has to
// outlast a busy host: a read that goes on without the kernel's confirmation may show zeros behind the end.
const shortenWait = 10 * time.Second

// shorten returns when the kernel takes an open file for no longer than it is, or after shortenWait. It says whether that was in doubt.
// Only a stat makes the kernel ask. That sets the length, and then waits for the pages that are being read. So the caller may hold some.
func (n node) shorten() (doubted bool) {
	o := n.m.openNodes.find(n.id)
	if _, doubted = n.mayBeShorter(); !doubted || o == nil {
		return false
	}
	o.shortening.Lock()
	defer o.shortening.Unlock()
	now, doubted := n.mayBeShorter()
	if !doubted { // another read has seen to it
		return true
	}
	defer n.m.pushes.noteShortened(n.id, now)
	defer o.overlong.Store(0)
	o.overlong.Store(-1)
	n.m.notifier.attributes(n.id, syscall.S_IFREG) // answers with an earlier length may be on their way
	waiting, stop := context.WithTimeout(context.Background(), shortenWait)
	defer stop()
	over := make(chan struct{})
	earlier := o.asked.Swap(&over)
	go func() { // a directory on the way may be locked
		defer close(over)
		n.askUntilShort(waiting, o, stop)
		if stop(); earlier != nil {
			<-*earlier
		}
	}()
	<-waiting.Done()
	return true
}

// askUntilShort calls short when the kernel has a length that is not too large.
func (n node) askUntilShort(ctx context.Context, o *openNode, short func()) {
	at, believed := n.hostPath(), int64(-1)
	if at == "" {
		return
	}
	n.m.notifier.askUntil(ctx, at, n.ino(), func(length int64) bool {
		if over := o.stretches.over(length); over && length <= n.length() || !o.overlong.CompareAndSwap(believed, length) { // which fails if nobody waits any more
			short()
			return true
		}
		believed = length
		return false
	})
}

// showShorter is [node.shorten] for a caller that holds no pages. It waits for the stats too: each clears what is behind the length that it
// has set, even if the file has grown again by then.
func (n node) showShorter() {
	n.shorten()
	if o := n.m.openNodes.find(n.id); o != nil && o.asked.Load() != nil {
		select {
		case <-*o.asked.Load():
		case <-time.After(settleWait):
		}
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
