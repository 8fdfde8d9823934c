package object

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// tokenKey is the metadata of an object by which its writer finds it again, after an answer that was lost. (The store shows
// the name with a prefix, in its own letters.)
const tokenKey = "Goosefs-Token"

// upload brings bytes into the store: parts go up while the next one is filled. Up to one part it is a plain object. It is
// for one goroutine.
type upload struct {
	u      *UFS
	name   string
	token  string
	ctx    context.Context // of the parts; ends with the upload
	cancel context.CancelCauseFunc

	options store.Properties // of the object, unless the upload was begun elsewhere

	plan  partPlan
	part  []byte // being filled
	gaps  []gap  // in it
	size  int64
	count int
	sizes partSizes
	id    string // of the store's upload; "" until the first part is full
	crc   bool   // its parts are checked by CRC32C
	slots partSlots
	wait  sync.WaitGroup
	mu    struct {
		sync.Mutex
		parts []store.Part
	}
}

func (u *UFS) newUpload(ctx context.Context, name string) *upload {
	// The bytes come after the call that began it: its context has no say over them.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	return &upload{u: u, name: name, token: rand.Text(), plan: u.planParts(-1), ctx: ctx, cancel: cancel, slots: newPartSlots(ctx, u.opt.Parallel)}
}

func (u *UFS) uploadOf(name, id string) store.Upload { return store.Upload{Key: u.key(name), ID: id} }

// planParts plans the upload of a file whose length may not be known.
func (u *UFS) planParts(length int64) partPlan {
	return planParts(u.opt.PartSize, length, u.opt.EqualParts || u.equalParts.Load())
}

// partSizes tells whether the parts of an upload would do for a store that wants equal parts.
type partSizes struct {
	first, last int64
	uneven      bool
}

func (s *partSizes) add(size int64) {
	s.first = cmp.Or(s.first, size)
	s.uneven = s.uneven || size > s.first || s.last != 0 && s.last != s.first
	s.last = size
}

// partSize is the length of the part that is being filled.
func (w *upload) partSize() int { return int(w.plan.written(w.count)) }

func (w *upload) write(p []byte) (n int, err error) {
	for n < len(p) {
		room, err := w.extend(int64(len(p) - n))
		if err != nil {
			return n, err
		}
		n += copy(room, p[n:])
	}
	return n, nil
}

// extend adds up to n bytes, at least one, to the end of the part that is being filled. The caller must set them all.
func (w *upload) extend(n int64) ([]byte, error) {
	if err := context.Cause(w.ctx); err != nil {
		return nil, err
	}
	if len(w.part) == w.partSize() {
		if err := w.send(); err != nil {
			return nil, err
		}
	}
	at := len(w.part)
	took := int(min(n, int64(w.partSize()-at)))
	w.part = w.grown(took)[:at+took]
	w.size += int64(took)
	return w.part[at:], nil
}

// grown is the part that is being filled, with room for n more bytes. A first part may be a short file, so it grows as it is filled.
func (w *upload) grown(n int) []byte {
	most := w.partSize() - len(w.part)
	if w.part != nil || w.count == 0 && w.plan.Length < int64(most) {
		return slices.Grow(w.part, min(most, max(n, len(w.part))))
	}
	return w.u.outbox.buffer(most)[:0]
}

// send lets the filled part go up.
func (w *upload) send() error {
	if w.id == "" {
		var err error
		if w.id, w.crc, err = w.u.beginUpload(w.ctx, w.name, w.options); err != nil {
			w.cancel(err)
			return err
		}
	}
	data, gaps := w.part, w.gaps
	w.part, w.gaps = nil, nil
	return w.start(int64(len(data)), func(number int, started func()) (store.Part, error) { return w.putPart(number, data, gaps, started) })
}

// start has the next part made in the background, as soon as a slot is free. Its failure ends the upload.
func (w *upload) start(size int64, makePart func(number int, started func()) (store.Part, error)) error {
	if w.count == mostParts {
		text := fmt.Sprintf("the file needs more than %d parts of %d MiB: raise the mount's size of parts", mostParts, w.plan.Part>>20)
		w.cancel(w.u.failed("write", w.name, syscall.EFBIG, text))
		return context.Cause(w.ctx)
	}
	w.sizes.add(size)
	w.count++
	number := w.count
	started, end, err := w.slots.take(w.ctx, size)
	if err != nil {
		return err
	}
	w.wait.Go(func() {
		defer end()
		part, err := makePart(number, started)
		if err != nil {
			w.cancel(err)
			return
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.parts = append(w.mu.parts, part)
	})
	return nil
}

// putPart reads what a part lacks, and sends it.
func (w *upload) putPart(number int, data []byte, gaps []gap, started func()) (part store.Part, err error) {
	if err := w.u.readGaps(w.ctx, data, gaps); err != nil {
		return part, err
	}
	err = w.u.outbox.send(data, w.crc, started, func(payload store.Payload) (err error) {
		part, err = w.u.putPart(w.ctx, w.name, w.id, number, payload)
		return err
	})
	return part, err
}

func (u *UFS) putPart(ctx context.Context, name, id string, number int, payload store.Payload) (part store.Part, err error) {
	err = u.doLong(ctx, "write", name, func(ctx context.Context) (err error) {
		part, err = u.store.PutPart(ctx, u.uploadOf(name, id), number, payload)
		return err
	})
	return part, err
}

// endWith lets the end of a call's context end the upload, until stop is called.
func (w *upload) endWith(ctx context.Context, op string) (stop func() bool) {
	return context.AfterFunc(ctx, func() { w.cancel(ufs.Ended(op, w.u.path(w.name), context.Cause(ctx))) })
}

// settle sends what is left and waits until all parts are up. ctx ends the waiting.
func (w *upload) settle(ctx context.Context) error {
	defer w.endWith(ctx, "commit")()
	if len(w.part) > 0 || w.count == 0 {
		if err := w.send(); err != nil {
			return err
		}
	}
	w.wait.Wait()
	if err := context.Cause(w.ctx); err != nil {
		return err
	}
	slices.SortFunc(w.mu.parts, func(a, b store.Part) int { return a.Number - b.Number })
	return nil
}

// abort forgets what went up.
func (w *upload) abort() error {
	w.cancel(errAborted)
	w.wait.Wait()
	w.part = nil
	if w.id == "" {
		return nil
	}
	return w.u.forget(context.WithoutCancel(w.ctx), w.name, w.id)
}

var errAborted = errors.New("the upload was given up")

// forget removes the parts of an upload.
func (u *UFS) forget(ctx context.Context, name, id string) error {
	err := u.do(ctx, "abort", name, func(ctx context.Context) error {
		return u.store.Abort(ctx, u.uploadOf(name, id))
	})
	if ufs.Errno(err) == syscall.ENOENT {
		return nil
	}
	return err
}
