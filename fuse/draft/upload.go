package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/ufs/uploads"
)

// uploadState is how far an [upload] is.
//
//	from        to       when
//	Beginning   Ahead    the leader has begun it
//	Ahead       Halted   a part has failed: the others wait for the close
//	Ahead, Halted  Taken    a patch names the parts that are still right, and the leader goes on with it
//	Ahead, Halted  Through  the cache has no room for the file
//	Through     Sealed   the bucket has all parts, and a patch names them
//	Sealed      Through  that patch was refused
//	any         Ended    it has failed, or its file has no more use for it. It is aborted
type uploadState uint8

// The states.
const (
	uploadBeginning uploadState = iota
	uploadAhead                 // it only saves time: the bytes go to the cache as well
	uploadHalted
	uploadThrough // it takes all bytes, and the writer waits for it
	uploadSealed
	uploadTaken
	uploadEnded
)

// uploadCluster is the calls of a client that an upload makes.
type uploadCluster interface {
	wire.RoomCluster
	SendEarly(ctx context.Context, path string, e *uploads.Early) (ended []uploads.Part, _ error)
	AbortEarly(ctx context.Context, number int64, id uint64) error
}

// uploadedFile is what an upload asks of its file. No method is called with the upload's lock held.
type uploadedFile interface {
	// Begin has the leader begin the upload.
	Begin(ctx context.Context) (id uint64, _ uploads.Layout, _ error)
	// Stage brings a range of the file to the cache, under an id of its own. ENOSPC says that there is no room.
	Stage(ctx context.Context, s extent.Span) (id int64, _ error)
	// Discard gives the room of such an id back.
	Discard(id int64)
	// Publish is called when another change waits for that.
	Publish()
	// Refused reports whether an error of the cluster is an answer, which no repetition changes.
	Refused(error) bool
}

// upload brings a file into its bucket while the file is written, as a list of numbered parts that come before the publication.
// It knows the file by its number, so no name matters.
//
// Workers make the parts, of bytes that are on their way to the cache anyway, of the published version, or of a staged copy that is dropped
// afterwards. Invariants:
//
//   - A part that is pending or sent has the bytes that the file has now. For that the file calls [upload.Change] before each change.
//   - [upload.Pin] succeeds only if the masters keep the upload able to become the file. Before that, the file keeps all its bytes.
//   - It is aborted when it ends, and what it has staged is discarded.
//
// Its lock is taken after that of its file. The methods that wait are called without that. A nil upload is [uploadEnded].
type upload struct {
	cluster uploadCluster
	file    uploadedFile
	number  int64
	renewed int // uploads before this one that the leader has given up

	ctx  context.Context // of its calls; its cause is why it has ended
	stop context.CancelCauseFunc

	mu       sync.Mutex
	changed  *sync.Cond
	state    uploadState
	id       uint64
	parts    parts
	view     uploadView
	final    int64 // not 0: all parts of a file of this length are due
	staging  staging
	pin      pin
	failures failures
}

// pin is whether the masters keep the upload from being displaced.
type pin struct{ wanted, granted, recalled bool }

// uploadView is what an upload knows of its file.
type uploadView struct {
	Path     string       // for messages and settings
	Written  extent.Span  // the first run of unpublished bytes
	Cached   uploadSource // of those, the ones that have left for the cache
	Version  uploadSource // the published bytes before them
	MayStage bool         // no other way takes them to the cache, and that has room
}

// uploadSource is a range of a file that workers can read under an id, from its offset 0 on.
type uploadSource struct {
	ID int64
	extent.Span
}

var (
	// errUploadDropped is why an upload ends that its file has no use for.
	errUploadDropped = errors.New("the upload was given up")
	// errUploadLost marks the end of an upload that the leader or the bucket has given up. Another one may succeed.
	errUploadLost = errors.New("the upload is lost")
)

func newUpload(c uploadCluster, f uploadedFile, number int64) *upload {
	u := &upload{cluster: c, file: f, number: number, staging: staging{window: windowAhead, sizes: map[int64]int64{}}}
	u.changed = sync.NewCond(&u.mu)
	u.ctx, u.stop = context.WithCancelCause(context.Background())
	return u
}

// beginUpload begins an upload in the background.
func beginUpload(c uploadCluster, f uploadedFile, number int64) *upload {
	u := newUpload(c, f, number)
	go u.run()
	return u
}

// mostRenewals bounds how often the bytes of one version are sent in vain.
const mostRenewals = 3

// Renew begins another upload if this one is lost, and otherwise returns this one.
func (u *upload) Renew() *upload {
	if !errors.Is(u.Err(), errUploadLost) || u.renewed == mostRenewals {
		return u
	}
	next := newUpload(u.cluster, u.file, u.number)
	next.renewed = u.renewed + 1
	go next.run()
	return next
}

// State returns the present state.
func (u *upload) State() uploadState {
	if u == nil {
		return uploadEnded
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.state
}

// Active reports whether the upload goes on.
func (u *upload) Active() bool { return u.State() < uploadTaken }

// GoesThrough reports whether the upload is [uploadThrough] or [uploadSealed].
func (u *upload) GoesThrough() bool {
	s := u.State()
	return s == uploadThrough || s == uploadSealed
}

// Err returns why the upload has ended, or nil.
func (u *upload) Err() error {
	if u == nil {
		return errUploadDropped
	}
	return context.Cause(u.ctx)
}

// End aborts the upload, unless a patch has taken it.
func (u *upload) End(why error) {
	u.update(func() { u.end(why) })
}

func (u *upload) end(why error) {
	if u.state < uploadTaken {
		u.state = uploadEnded
		u.stop(why)
		u.changed.Broadcast()
	}
}

// update runs do with the lock held, and wakes all who wait.
func (u *upload) update(do func()) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	do()
	u.changed.Broadcast()
}

// Show gives the upload the present view of its file.
func (u *upload) Show(v uploadView) { u.update(func() { u.view = v }) }

// Change is called before bytes of the file change. Until the next view, their old copies are no source.
func (u *upload) Change(from, to int64) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.parts.change(from, to)
	u.view.Cached.To, u.view.Version.To = min(u.view.Cached.To, from), min(u.view.Version.To, from)
}

// KeepWithin is called when the file gets another version. Only the bytes that were written here are the same for sure.
func (u *upload) KeepWithin(written extent.Spans) {
	u.update(func() {
		u.parts.keepWithin(written)
		u.view.Version = uploadSource{}
	})
}

// AwaitBegun returns the bytes of the first part when the leader has answered; 0 if the upload has ended.
func (u *upload) AwaitBegun() int64 {
	if u == nil {
		return 0
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.state == uploadBeginning {
		u.changed.Wait()
	}
	if u.state >= uploadTaken {
		return 0
	}
	return u.parts.layout.First
}

// Take ends an upload that is ahead, and returns what a patch that writes some spans says of it; nil if it has none of their bytes.
func (u *upload) Take(writes extent.Spans) (named *uploads.Early) {
	u.update(func() {
		u.parts.keepWithin(writes)
		parts := append(u.parts.sent(), u.parts.pending()...)
		if u.state != uploadAhead && u.state != uploadHalted || len(parts) == 0 {
			u.end(errUploadDropped)
			return
		}
		named = &uploads.Early{Number: u.number, ID: u.id, Parts: parts}
		u.state = uploadTaken
		u.stop(errUploadDropped)
	})
	return named
}

// Seal returns what the patch of a file of a size says of an upload that goes through, when the bucket has all parts. It returns nil if the
// upload or ctx has ended. The file does not change meanwhile.
func (u *upload) Seal(ctx context.Context, size int64) *uploads.Early {
	defer context.AfterFunc(ctx, func() { u.update(func() {}) })()
	u.mu.Lock()
	defer u.mu.Unlock()
	if size == 0 || u.parts.layout.Count(size) > uploads.MaxParts {
		u.end(fmt.Errorf("an upload has from 1 to %d parts: %w", uploads.MaxParts, syscall.EFBIG))
		return nil
	}
	u.parts.fit(size)
	u.final = size
	u.changed.Broadcast()
	for u.state == uploadThrough && u.unsent() > 0 && ctx.Err() == nil {
		u.changed.Wait()
	}
	u.final = 0
	if u.state != uploadThrough || ctx.Err() != nil {
		return nil
	}
	u.state = uploadSealed
	return &uploads.Early{Number: u.number, ID: u.id, Through: true, Parts: u.parts.sent()}
}

// Unseal is for a patch that was not applied.
func (u *upload) Unseal() {
	u.update(func() {
		if u.state == uploadSealed {
			u.state = uploadThrough
		}
	})
}

// parts is the state of each part of an upload. A part is untouched, is being staged (it has no source yet), is pending (it has no
// receipt yet), is sent, or is changed. A changed one waits for the end of the file, so a header that is rewritten often is sent twice.
type parts struct {
	layout uploads.Layout
	slots  []slot // by index
}

type slot struct {
	part    *uploads.Part // its current try; nil: it is untouched or changed
	changed bool
}

func (l *parts) span(p uploads.Part) extent.Span {
	start := l.layout.Start(p.Index)
	return extent.Span{From: start, To: start + p.Size}
}

// due lists the parts to start: the whole ones in a run of bytes, or with a final length all that are left.
func (l *parts) due(run extent.Span, final int64) (due []uploads.Part) {
	from, to := l.layout.IndexOf(run.From), l.layout.IndexOf(run.To)
	if final > 0 {
		from, to = 0, min(l.layout.Count(final), uploads.MaxParts)
	} else if l.layout.Start(from) < run.From {
		from++
	}
	for i := from; i < to; i++ {
		if i >= len(l.slots) || l.slots[i].part == nil && (final > 0 || !l.slots[i].changed) {
			due = append(due, uploads.Part{Index: i, Size: l.layout.SizeIn(cmp.Or(final, math.MaxInt64), i)})
		}
	}
	return due
}

// assign begins a try of a part, and returns it.
func (l *parts) assign(p uploads.Part) *uploads.Part {
	for len(l.slots) <= p.Index {
		l.slots = append(l.slots, slot{})
	}
	l.slots[p.Index].part = &p
	return &p
}

// retry makes a part due again, and reports whether that was its current try.
func (l *parts) retry(p *uploads.Part) bool {
	if l.slots[p.Index].part != p {
		return false
	}
	l.slots[p.Index].part = nil
	return true
}

// find returns the current try that an outcome is about, or nil.
func (l *parts) find(outcome uploads.Part) *uploads.Part {
	if i := outcome.Index; i >= 0 && i < len(l.slots) && l.slots[i].part != nil && l.slots[i].part.Source == outcome.Source {
		return l.slots[i].part
	}
	return nil
}

// change notes that the bytes of a range change.
func (l *parts) change(from, to int64) {
	if len(l.slots) == 0 {
		return
	}
	for i := l.layout.IndexOf(from); i < len(l.slots) && l.layout.Start(i) < to; i++ {
		if p := l.slots[i].part; p != nil {
			l.slots[i] = slot{changed: p.Size == l.layout.Size(i)} // a short one was the last, and the file only goes on
		}
	}
}

// keepWithin forgets the parts that are not whole, or not all in some spans.
func (l *parts) keepWithin(spans extent.Spans) {
	l.forget(func(p uploads.Part) bool {
		s := l.span(p)
		return p.Size != l.layout.Size(p.Index) || spans.Within(s.From, s.To).Bytes() != p.Size
	})
}

// fit forgets the parts that a file of a length does not have.
func (l *parts) fit(length int64) {
	l.forget(func(p uploads.Part) bool { return p.Size != l.layout.SizeIn(length, p.Index) })
}

func (l *parts) forget(outdated func(uploads.Part) bool) {
	for i, s := range l.slots {
		if s.part != nil && outdated(*s.part) {
			l.slots[i].part = nil
		}
	}
}

func (l *parts) where(is func(*uploads.Part) bool) (found []uploads.Part) {
	for _, s := range l.slots {
		if s.part != nil && is(s.part) {
			found = append(found, *s.part)
		}
	}
	return found
}

func (l *parts) pending() []uploads.Part {
	return l.where(func(p *uploads.Part) bool { return p.Source != 0 && p.Receipt == "" })
}

func (l *parts) sent() []uploads.Part {
	return l.where(func(p *uploads.Part) bool { return p.Receipt != "" })
}

// underWay lists the parts that are being staged or are pending.
func (l *parts) underWay() []uploads.Part {
	return l.where(func(p *uploads.Part) bool { return p.Receipt == "" })
}

func bytesOf(parts []uploads.Part) (bytes int64) {
	for _, p := range parts {
		bytes += p.Size
	}
	return bytes
}

// pinnedPatience is how long an upload waits out failures if it has the only copy of some bytes.
const pinnedPatience = 5 * time.Minute

// GoThrough makes an upload that has begun take all bytes of its file. cache is how many bytes the workers can hold.
func (u *upload) GoThrough(cache int64) {
	u.update(func() {
		if u.state == uploadAhead || u.state == uploadHalted {
			u.state, u.staging.window = uploadThrough, min(cache/2, windowNamed)
		}
	})
}

// Throttle returns when the bucket is close enough behind the writer of a file that goes through.
func (u *upload) Throttle() {
	u.await(func() bool { return u.unsent() <= 2*u.staging.window })
}

// Drain returns when the bucket has all whole parts of such a file.
func (u *upload) Drain() { u.await(func() bool { return u.unsent() == 0 }) }

func (u *upload) await(done func() bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.state == uploadThrough && !done() {
		u.changed.Wait()
	}
}

// Pin returns when the masters keep the upload able to become the file, or will not do so.
func (u *upload) Pin() {
	u.update(func() { u.pin.wanted = u.parts.layout.Follows })
	u.await(func() bool { return u.pin.granted || !u.pin.wanted })
}

// Releasable returns the ranges that the file need not keep: the parts that a pinned upload has, but for the first, which has the header.
func (u *upload) Releasable() (spans extent.Spans) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.state != uploadThrough || !u.pin.granted {
		return nil
	}
	for _, p := range u.parts.sent() {
		if s := u.parts.span(p); p.Index > 0 && u.view.Written.From <= s.From && s.To < u.view.Written.To {
			spans = spans.Add(s.From, s.To)
		}
	}
	return spans
}

// Patience returns how long failures are waited out.
func (u *upload) Patience() time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.patience()
}

func (u *upload) patience() time.Duration {
	switch {
	case u.pin.granted:
		return pinnedPatience
	case len(u.parts.sent()) == 0:
		return wire.StorePatience / 10
	}
	return wire.StorePatience
}

// savedUpload is what the next process needs to go on with an upload.
type savedUpload struct {
	ID     uint64
	Layout uploads.Layout
	Window int64
	Parts  []uploads.Part // only the released ones: no later write can have changed those
}

// Save returns that for a file that has released some ranges; nil if it has not, or the upload has ended.
func (u *upload) Save(released extent.Spans) *savedUpload {
	if len(released) == 0 || !u.GoesThrough() {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return &savedUpload{u.id, u.parts.layout, u.staging.window, u.parts.where(func(p *uploads.Part) bool {
		s := u.parts.span(*p)
		return len(released.Within(s.From, s.To)) > 0
	})}
}

// resumeUpload goes on with the upload of an earlier process. sealed says that its patch is in doubt.
func resumeUpload(c uploadCluster, f uploadedFile, number int64, s *savedUpload, sealed bool) *upload {
	u := newUpload(c, f, number)
	u.state, u.id, u.parts.layout, u.staging.window = uploadThrough, s.ID, s.Layout, s.Window
	u.pin = pin{wanted: true, granted: true}
	if sealed {
		u.state = uploadSealed
	}
	for _, p := range s.Parts {
		u.parts.assign(p)
	}
	go u.run()
	return u
}
