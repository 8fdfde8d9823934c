package draft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/ufs/uploads"
)

const (
	// windowNamed is how many bytes of parts the leader is told of at once. The links of the workers decide how many are in flight.
	windowNamed = 1 << 30
	// windowAhead is how many bytes an upload that only saves time may stage at once.
	windowAhead = 256 << 20
	// pollEvery is how often a pinned upload asks whether it is recalled.
	pollEvery = time.Second
)

// staging is the room that an upload takes in the cache.
type staging struct {
	window   int64           // bytes that it may take
	sizes    map[int64]int64 // of the staged parts, by id
	arriving int64           // bytes that are on their way
}

func (s *staging) bytes() int64 {
	all := s.arriving
	for _, size := range s.sizes {
		all += size
	}
	return all
}

// failures is how parts have failed.
type failures struct {
	since     time.Time // the first one after the last success; zero: none has
	pausing   int       // callers of fail; no part starts meanwhile
	ofVersion bool      // workers could not make a part of the published version, so its bytes are staged
}

// run makes all calls about the upload, until that has ended.
func (u *upload) run() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.state == uploadBeginning {
		u.begin()
	}
	for asked := time.Now(); u.state < uploadTaken; {
		u.discardStaged()
		u.assign()
		switch pending, poll := u.parts.pending(), time.Until(asked.Add(pollEvery)); {
		case u.state == uploadSealed:
			u.changed.Wait()
		case len(pending) > 0, u.pin.wanted && (!u.pin.granted || poll <= 0):
			asked = time.Now()
			u.exchange(pending)
		case u.pin.granted:
			timer := time.AfterFunc(poll, func() { u.update(func() {}) })
			u.changed.Wait()
			timer.Stop()
		default:
			u.changed.Wait()
		}
	}
	u.discardStaged()
	if u.state == uploadEnded && u.id != 0 {
		go u.cluster.AbortEarly(context.Background(), u.number, u.id) // or the leader does, when the file has no writer
	}
}

func (u *upload) unlocked(do func()) {
	u.mu.Unlock()
	defer u.changed.Broadcast()
	defer u.mu.Lock()
	do()
}

func (u *upload) begin() {
	var id uint64
	var layout uploads.Layout
	var err error
	u.unlocked(func() { id, layout, err = u.file.Begin(u.ctx) })
	u.id, u.parts.layout = id, layout
	if err != nil {
		u.endAfter(err)
	} else if u.state == uploadBeginning {
		u.state = uploadAhead
	}
}

// endAfter ends the upload for an error of the leader. ENOSPC says that it has given the upload up, and ESTALE that a rename came between.
func (u *upload) endAfter(err error) {
	if !u.file.Refused(err) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.ESTALE) {
		err = fmt.Errorf("%w: %v", errUploadLost, err)
	}
	u.end(err)
}

// due lists the parts that are to start. An upload that goes through also needs those of the published bytes.
func (u *upload) due() []uploads.Part {
	run := u.view.Written
	if u.state == uploadThrough {
		run.From = 0
	}
	return u.parts.due(run, u.final)
}

// unsent returns the bytes of the parts that are due or under way.
func (u *upload) unsent() int64 { return bytesOf(u.due()) + bytesOf(u.parts.underWay()) }

// assign finds or makes a source for the parts that are due, in their order.
func (u *upload) assign() {
	if u.state != uploadAhead && u.state != uploadThrough || u.failures.pausing > 0 {
		return
	}
	underWay := u.parts.underWay()
	count, bytes, parallel := len(underWay), bytesOf(underWay), u.parts.layout.Parallel
	for _, p := range u.due() {
		if bytes >= windowNamed || parallel > 0 && count >= parallel {
			return
		}
		span, from, staged := u.parts.span(p), u.source(), u.staging.bytes()
		switch {
		case from.ID != 0 && from.From <= span.From && span.To <= from.To:
			p.Source, p.Offset = from.ID, span.From-from.From
			u.parts.assign(p)
		case u.state == uploadAhead && !u.view.MayStage, staged > 0 && staged+p.Size > u.staging.window:
			return
		default:
			u.staging.arriving += p.Size
			go u.stage(u.parts.assign(p))
		}
		count, bytes = count+1, bytes+p.Size
	}
}

// source returns the bytes that need not be staged.
func (u *upload) source() uploadSource {
	switch {
	case u.state == uploadAhead:
		return u.view.Cached
	case u.parts.layout.Follows && !u.failures.ofVersion:
		return u.view.Version
	}
	return uploadSource{}
}

// stage brings the bytes of a part to the cache.
func (u *upload) stage(p *uploads.Part) {
	id, err := u.file.Stage(u.ctx, u.parts.span(uploads.Part{Index: p.Index, Size: p.Size}))
	u.update(func() {
		u.staging.arriving -= p.Size
		if err == nil {
			p.Source, u.staging.sizes[id] = id, p.Size
			u.discardStaged() // the upload may have ended meanwhile
		} else if u.parts.retry(p) {
			u.fail(err)
		}
	})
}

// discardStaged has the workers drop the parts that are sent or outdated.
func (u *upload) discardStaged() {
	if len(u.staging.sizes) == 0 {
		return
	}
	pending := u.parts.pending()
	for id := range u.staging.sizes {
		if u.state >= uploadTaken || !slices.ContainsFunc(pending, func(p uploads.Part) bool { return p.Source == id }) {
			delete(u.staging.sizes, id)
			go u.file.Discard(id)
		}
	}
}

// exchange tells the leader of the parts that wait, and notes which have ended.
func (u *upload) exchange(pending []uploads.Part) {
	req := &uploads.Early{Number: u.number, ID: u.id, Through: u.state == uploadThrough, Parts: pending, Pin: u.pin.wanted}
	var ended []uploads.Part
	var err error
	path := u.view.Path
	u.unlocked(func() { ended, err = u.cluster.SendEarly(u.ctx, path, req) })
	switch {
	case u.state >= uploadSealed: // a patch may have overtaken the call
	case errors.Is(err, syscall.ENOSPC), u.file.Refused(err) && !u.pin.granted, err != nil && u.state != uploadThrough:
		u.endAfter(err)
	case err != nil:
		u.fail(err)
	default:
		u.noteStatus(req)
		u.noteEnded(ended)
	}
}

func (u *upload) noteStatus(asked *uploads.Early) {
	if len(asked.Parts) == 0 && len(u.parts.underWay()) == 0 && len(u.due()) == 0 {
		u.failures.since = time.Time{}
	}
	if asked.Pin {
		u.pin.wanted, u.pin.granted = asked.Status.Pinned, asked.Status.Pinned
	}
	if asked.Status.Recalled && !u.pin.recalled {
		u.pin.recalled = true
		go func() {
			u.file.Publish()
			u.update(func() { u.pin.recalled = false })
		}()
	}
}

func (u *upload) noteEnded(ended []uploads.Part) {
	var err error
	for _, outcome := range ended {
		switch p := u.parts.find(outcome); {
		case p == nil:
		case outcome.Receipt != "":
			p.Receipt, u.failures.since = outcome.Receipt, time.Time{}
		case u.parts.retry(p):
			err = errors.New(outcome.Failure)
			u.failures.ofVersion = u.failures.ofVersion || p.Source == u.view.Version.ID
		}
	}
	if err != nil {
		u.fail(err)
	}
}

// fail pauses the upload, or ends it if it is not worth waiting for.
func (u *upload) fail(err error) {
	if u.state == uploadAhead {
		u.state = uploadHalted
	}
	if u.state != uploadThrough {
		return
	}
	full, own := errors.Is(err, syscall.ENOSPC), u.staging.bytes() > 0
	if u.failures.since.IsZero() || full && own {
		u.failures.since = time.Now()
	}
	if time.Since(u.failures.since) > u.patience() {
		u.end(err)
		return
	}
	gained, needed := false, u.parts.layout.First
	u.failures.pausing++
	u.unlocked(func() {
		gained = full && !own && u.cluster.MakeRoom(u.ctx, needed) == wire.RoomGained
		time.Sleep(2 * wire.EvictPause)
	})
	u.failures.pausing--
	if gained {
		u.failures.since = time.Time{}
	}
}
