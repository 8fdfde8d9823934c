package draft

import (
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/ufs/uploads"
)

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
