package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

const (
	noEnd        = math.MaxInt64
	recordsEvery = leastPiece / 2 // bytes between two of [changes.Records], at least
)

// changes are what programs have done to a file since its last version. The journal has them under these names.
type changes struct {
	Dirty   bool         `json:",omitempty"` // there is something to publish
	Edited  bool         `json:",omitempty"` // it is more than bytes at the end
	Written extent.Spans `json:",omitempty"` // of the data file
	Cut     *int64       `json:",omitempty"` // the version's bytes from here on are gone
	Least   int64        `json:",omitempty"` // the file was made so long
	Tail    *int64       `json:",omitempty"` // what is written from here on goes to the end of the file, wherever that is by then

	// Anew says that the file was emptied at revision AnewAt, or was empty then and was opened to be written anew.
	Anew   bool  `json:",omitempty"`
	AnewAt int64 `json:",omitempty"`

	Lease uint64 `json:",omitempty"` // of the locks under which they were made, see [File.underLock]

	emptying emptying // not in the journal

	Released extent.Spans `json:",omitempty"` // of Written: only an upload has them, see through.go

	OnlyMapped extent.Spans `json:",omitempty"` // of Written: no write call has changed them, see mapped.go
	Unchanged  unchanged    `json:",omitempty"` // of those

	// Behind says that all below SentTo is published, but that the new version cannot be used yet: others have appended too, so the
	// rest of the tail is not where it will be.
	Behind bool  `json:",omitempty"`
	SentTo int64 `json:",omitempty"`

	// Records are where some of the appended writes begin, in order. Another host's bytes may come between two pieces, so those end there.
	Records []int64 `json:",omitempty"`

	saves
}

// kept is how many bytes from its start on are left of a version that is so long.
func (c *changes) kept(length int64) int64 {
	if c.Cut != nil {
		return min(length, *c.Cut)
	}
	return length
}

// length is that of the file, if its version is so long.
func (c *changes) length(of int64) int64 { return max(c.kept(of), c.Least, c.Written.End()) }

// write notes bytes in a file that is so long.
func (c *changes) write(s extent.Span, length int64, appended bool) {
	if appended && c.Tail == nil {
		c.Tail = &s.From
	}
	if n := len(c.Records); appended && (n == 0 || s.From-c.Records[n-1] >= recordsEvery) {
		c.Records = append(c.Records, s.From)
	}
	c.Written, c.Dirty, c.Edited = c.Written.Add(s.From, s.To), true, c.Edited || s.From != length
}

// byCall is called before a span of a write call counts as written.
func (c *changes) byCall(s extent.Span) {
	c.OnlyMapped = c.OnlyMapped.Without(s.From, s.To)
	c.Unchanged.clear(s.From, s.To)
}

// byMapping is the same for a mapping.
func (c *changes) byMapping(s extent.Span) {
	for at := s.From; at < s.To; {
		to, written := c.Written.Next(at, s.To)
		if !written {
			c.OnlyMapped = c.OnlyMapped.Add(at, to)
		}
		at = to
	}
}

// resize notes that a file that is so long gets another length. It leaves copies of the changes alone.
func (c *changes) resize(to, length int64) {
	if to < length {
		c.saves = c.saves.within(0, to)
		c.Cut, c.Written, c.OnlyMapped = new(c.kept(to)), c.Written.Within(0, to), c.OnlyMapped.Within(0, to)
		c.Records, c.Released = c.Records[:c.recordsBelow(to)], c.Released.Within(0, to)
	}
	if c.Tail != nil && to <= *c.Tail {
		c.Tail = nil
	}
	c.Least, c.Dirty, c.Edited = to, true, true
}

// replaces says whether the changes would take all bytes of a version away.
func (c *changes) replaces(version client.Info) bool {
	return version.Length > 0 && c.kept(version.Length) == 0 && !c.Behind
}

// unsent are the written bytes that no version has.
func (c *changes) unsent() extent.Spans { return c.Written.Within(c.SentTo, noEnd) }

func (c *changes) recordsBelow(off int64) int {
	n, _ := slices.BinarySearch(c.Records, off)
	return n
}

// pieceEnd is the offset below which so many of those are, in no more spans than one patch takes; noEnd if that is all of them. It is
// not inside an appended write, if a known one begins in the piece or behind it.
func (c *changes) pieceEnd(size int64) int64 {
	unsent, end := c.unsent(), int64(noEnd)
	for i, s := range unsent {
		if i == mostSpans {
			size = 0
		}
		if s.To-s.From > size {
			end = s.From + size
			break
		}
		size -= s.To - s.From
	}
	switch n := c.recordsBelow(end); {
	case end == noEnd || c.Tail == nil || end <= *c.Tail || len(c.Records) == 0:
		return end
	case n > 0 && c.Records[n-1] > unsent[0].From:
		return c.Records[n-1]
	case n < len(c.Records):
		return c.Records[n]
	}
	return noEnd
}

// run is the written bytes that no version has, if they are in one piece.
func (c *changes) run() (s extent.Span, is bool) {
	if len(c.Written) == 0 || len(c.Written) > 1 && c.Written[len(c.Written)-2].To > c.SentTo {
		return s, false
	}
	s = c.Written[len(c.Written)-1]
	s.From = max(s.From, c.SentTo)
	return s, s.From < s.To
}

// patch is the changes below an offset, for a version. spans are where its bytes are.
func (c *changes) patch(of client.Info, upTo int64) (p client.Patch, spans extent.Spans) {
	spans = c.Written.Within(c.SentTo, upTo)
	p = client.Patch{Number: of.FileNumber(), Base: of.Revision, Writes: spans}
	if c.Tail != nil {
		p.Writes = spans.Within(0, *c.Tail)
	}
	if c.Behind {
		return p, spans
	}
	if p.Cut, p.Least = c.Cut, c.Least; c.Anew {
		p.Cut, p.WasEmpty, p.Base = new(int64(0)), c.Cut == nil, c.AnewAt
	}
	return p, spans
}

// rest is what is left when all below an offset is in the version.
func (c *changes) rest(from int64) changes {
	left := changes{Written: c.Written.Within(from, noEnd), OnlyMapped: c.OnlyMapped.Within(from, noEnd)}
	left.Unchanged = c.Unchanged.near(left.Written...)
	if left.Dirty = len(left.Written) > 0; left.Dirty {
		left.saves = c.saves.after(from)
		left.Edited = len(left.Written) > 1 || left.Written[0].From != from
		if c.Tail != nil {
			left.Tail, left.Records = new(max(*c.Tail, from)), c.Records[c.recordsBelow(from):]
		}
	}
	return left
}

// Several hosts may empty one file before any of them has published that, as the ranks of a job do. The first publication removes the old
// bytes for all. What the file has after that is new work, which the other truncations leave alone. rival.go has the one exception.

// supersededBy says whether a version leaves a truncation nothing to do. The masters decide alike when they get the patch.
func (c *changes) supersededBy(v client.Info) bool {
	return c.Anew && c.Cut != nil && v.Emptied > c.AnewAt
}

// dropCut takes such a truncation back, so that programs here see the work of the others.
func (c *changes) dropCut() {
	if c.Cut, c.Anew = nil, false; len(c.Written) == 0 && c.Least == 0 {
		*c = changes{}
	}
}

// Other hosts' writes wait for a truncation that is held back here, but not if this mount is silent or cannot publish. Such a write is
// acknowledged, so the truncation must not remove it afterwards. It has been overtaken, and fails.

var errOvertaken = fmt.Errorf("another host has written to the file before this one could publish its truncation: %w", syscall.ESTALE)

// emptying is what this process knows of a truncation to nothing.
type emptying struct {
	began     time.Time // zero: in an earlier process
	due       time.Time // other hosts may not wait beyond this; zero: none has asked
	overtaken bool
}

// dueBy notes that another host waits until a moment at most.
func (e *emptying) dueBy(t time.Time) {
	if e.due.IsZero() || t.Before(e.due) {
		e.due = t
	}
}

// askedSince says whether all demands since a moment have reached this process.
func (x *Files) askedSince(t time.Time) bool { return x.session == nil || x.session.LeasedSince(t) }

// wouldErase says whether the changes take all bytes from a version that no other host has emptied before them.
func (c *changes) wouldErase(v client.Info) bool {
	return c.Anew && c.Cut != nil && !c.Behind && v.Emptied <= c.AnewAt
}

// orderAgainst decides whether the writes in a later version come before the truncation. They do if other hosts have waited all the time: then
// they were under way when it was made.
func (f *localFile) orderAgainst(v client.Info) {
	switch e := &f.emptying; {
	case !f.wouldErase(v) || v.Revision <= f.AnewAt:
	case f.files.askedSince(e.began) && (e.due.IsZero() || time.Now().Before(e.due)):
		f.AnewAt = v.Revision
	default:
		e.overtaken = true
	}
}

// A file that is locked on this host is published under the mount's lease of locks, and never through the queue. The leader refuses that if
// the mount has lost the lease. Changes that a publication leaves behind stay bound to its lease, also after the lock has ended.

var errLockLost = fmt.Errorf("the file was locked, and its host lost the lock while it could not reach the masters: %w", syscall.EIO)

// underLock runs publish in a turn, with a context that names the lease of the changes, if they have one.
func (f *File) underLock(ctx context.Context, publish func(context.Context) error) error {
	lease := f.Lease
	if locked := f.files.opts.LockLease; locked != nil {
		lease = cmp.Or(lease, locked(f.number))
	}
	if lease == 0 {
		return publish(ctx)
	}
	f.Lease = lease
	err := publish(client.UnderLocks(ctx, lease))
	if f.Dirty {
		f.Lease = lease
		f.noteIfPossible()
	} else {
		f.Lease = 0
	}
	if errors.Is(err, syscall.ENOLCK) {
		return errLockLost
	}
	return err
}

// UnderLease lists the open files whose changes are bound to a lease.
func (x *Files) UnderLease() (numbers []int64) {
	for _, f := range x.openFiles() {
		f.mu.RLock()
		if f.Lease != 0 {
			numbers = append(numbers, f.number)
		}
		f.mu.RUnlock()
	}
	return numbers
}

// LoseLock drops and reports the changes of a file whose lock is lost. No program may change the file meanwhile.
func (f *File) LoseLock() {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.takeTurn(false)()
	if f.Lease = 0; f.stage == removed { // nobody else will see them
		return
	}
	defer f.countCut(f.size())
	f.endTransfer(nil)
	f.reportDrop(errLockLost)
	f.dropChanges()
	f.whole = f.info.Length == 0
	f.noteIfPossible()
	f.unlocked(f.files.ledger().Deliver)
}
