package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/internal/host/memory"
	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// uploader stores the bytes of files: by one request (put.go), or in parts that are written (fill.go) or spliced (splice.go).
type uploader struct {
	*bucket
	describer  *describer
	lister     *lister
	conditions *conditions
	markers    *markers
	remover    *remover
	md5        md5Queue

	onlyMD5    atomic.Bool // the store knows no other checksum of parts
	equalParts atomic.Bool // the store refused parts of different sizes
	unsummed   atomic.Bool // the store gave a copied part no CRC32C
	notesStay  atomic.Bool // the store refused to delete a completion note
	checksPuts trait       // the store confirms the CRC32C of a single request
	ranges     trust       // in the condition and the range of a copy into a part
	tagging    acceptance  // of tags with a new file
}

// tokenKey is the metadata of an object by which its writer finds it again, after an answer that was lost. (The store shows
// the name with a prefix, in its own letters.)
const tokenKey = "Goosefs-Token"

// upload brings bytes into the store: parts go up while the next one is filled. Up to one part it is a plain object. It is
// for one goroutine.
type upload struct {
	u      *uploader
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

func (u *uploader) newUpload(ctx context.Context, name string) *upload {
	// The bytes come after the call that began it: its context has no say over them.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	return &upload{u: u, name: name, token: rand.Text(), plan: u.planParts(-1), ctx: ctx, cancel: cancel, slots: newPartSlots(ctx, u.opt.Parallel)}
}

// PartSize is the length of the longest file that [ufs.Create] sends in one request.
func (u *uploader) PartSize() int64 { return u.planParts(-1).Part }

// planParts plans the upload of a file whose length may not be known.
func (u *uploader) planParts(length int64) partPlan {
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
	return make([]byte, 0, most)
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
	payload, err := w.u.payloadOf(uploads.Body{Data: bytes.NewReader(data), Size: int64(len(data)), Started: started}, crcOrMD5(w.crc))
	if err != nil {
		return part, err
	}
	return w.u.putPart(w.ctx, w.name, w.id, number, payload)
}

func (u *uploader) putPart(ctx context.Context, name, id string, number int, payload store.Payload) (part store.Part, err error) {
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

const (
	leastPart  = uploads.MinPart  // bytes of each part but the last that every store takes
	mostPart   = uploads.MaxPart  // and of any part
	mostParts  = uploads.MaxParts // of one upload
	copiedPart = 64 << 20         // bytes of a copied part. If its copy fails it is read, and held in memory
	streamPart = 64 << 20         // bytes of a part, at least, if neither the file's length is known nor parts may grow
)

// partPlan says how the bytes of an upload are cut into at most mostParts parts.
//
// If the file's length is known, all written parts have one size, which every store takes. If not, they double with each thousand,
// unless the store wants equal parts. Copied parts, and the written ones between them, have any size that the layout allows.
type partPlan struct {
	Part   int64 `json:"part,omitempty"`   // bytes of the first written parts
	Length int64 `json:"length,omitempty"` // of the file; 0: not known
	Equal  bool  `json:"equal,omitempty"`  // all parts but the last must have one size
}

// planParts plans an upload for a mount with parts of a size. A length that is not positive is not known.
func planParts(size, length int64, equal bool) partPlan {
	p := partPlan{Part: size, Length: max(length, 0), Equal: equal}
	if p.Length == 0 && equal {
		p.Part = max(size, streamPart)
	}
	p.Part = max(p.Part, p.needed())
	return p
}

// needed is the size of parts of which mostParts hold the file, in whole MiB; 0 if its length is not known.
func (p partPlan) needed() int64 {
	const unit = 1 << 20
	return (p.Length + mostParts*unit - 1) / (mostParts * unit) * unit
}

// writtenParts returns the layout of the written parts.
func (p partPlan) writtenParts() uploads.Layout {
	return uploads.Layout{First: p.Part, Grows: p.Length == 0 && !p.Equal}
}

// written is the size of a written part that comes after count others.
func (p partPlan) written(count int) int64 { return p.writtenParts().Size(count) }

// layout has the bounds of the part that comes after count others. mostCopy is what the store copies at once.
func (p partPlan) layout(count int, mostCopy int64) layout {
	switch {
	case p.Equal:
		return layout{shortest: p.Part, longest: min(p.Part, mostCopy)}
	case p.Length == 0:
		return layoutOf(p.Part, count, mostCopy)
	}
	shortest := max(min(p.Part, leastPart), p.needed())
	return layout{shortest: shortest, longest: min(max(p.Part, 2*shortest, copiedPart), mostCopy, mostPart)}
}

// layout has the bounds of the next part of an upload.
type layout struct {
	shortest int64 // of any part that is not the last
	longest  int64 // of a copied part
}

// layoutOf is the layout after count parts, of an upload of unknown length whose first parts have size bytes. The bounds grow as written parts do,
// so that 10,000 parts are enough. mostCopy is what the store copies at once.
func layoutOf(size int64, count int, mostCopy int64) layout {
	growth := count / 1000
	shortest := min(size, leastPart) << growth
	return layout{shortest: shortest, longest: min(max(size<<growth, 2*shortest, copiedPart), mostCopy, mostPart)}
}

// cut says what to do with the start of a range of n bytes, when a part with filled bytes is begun: read topUp bytes into that part, send
// it, and copy the next copied bytes as one part. If copied is 0, no part can be copied.
func (l layout) cut(filled, n int64) (topUp, copied int64) {
	if filled > 0 {
		topUp = max(0, l.shortest-filled)
	}
	switch rest := n - topUp; {
	case rest < l.shortest || l.longest < l.shortest:
		return 0, 0
	case rest <= l.longest:
		return topUp, rest
	default: // what remains should be enough for a part, too
		return topUp, max(l.shortest, min(l.longest, rest-l.shortest))
	}
}

// beginUpload begins an upload in parts. crc says that they are checked by CRC32C.
func (u *uploader) beginUpload(ctx context.Context, name string, options store.Properties) (id string, crc bool, err error) {
	status := 0 // of the last refusal
	begin := func(wantCRC bool) error {
		return u.do(ctx, "write", name, func(ctx context.Context) (err error) {
			id, crc, err = u.store.Begin(ctx, u.key(name), options, wantCRC)
			status = store.Details(err).Status
			return err
		})
	}
	if u.opt.CRC32C && !u.onlyMD5.Load() {
		switch err := begin(true); {
		case err == nil && crc:
			return id, true, nil
		case err == nil: // the store may ignore the checksums, or insist on them
			_ = u.forget(ctx, name, id) // or Sweep does
		case !refusesChecksum(status):
			return "", false, err
		}
	}
	if err = begin(false); err == nil {
		u.onlyMD5.Store(true)
	}
	return id, false, err
}

// beginOver is beginUpload for an upload that replaces a version, and so may copy ranges of it. An upload with CRC32C cannot be completed
// without the checksum of each part. Some stores give a copied part none, or that of the whole source (versitygw 1.8), and some refuse a
// copy that brings none (MinIO). The copy of one byte shows that, and MD5 is used then. The upload's first part takes the place of that byte.
func (u *uploader) beginOver(ctx context.Context, name string, options store.Properties, over ufs.Version) (id string, crc bool, err error) {
	old, ok := parsePin(over)
	if !ok || old.size < leastPart {
		return u.beginUpload(ctx, name, options)
	}
	if !u.unsummed.Load() {
		if id, crc, err = u.beginUpload(ctx, name, options); !crc {
			return id, false, err
		}
		if !u.copyLacksCRC(ctx, name, id) {
			return id, true, nil
		}
		u.unsummed.Store(true)
		_ = u.forget(ctx, name, id) // or Sweep does
	}
	err = u.do(ctx, "write", name, func(ctx context.Context) (err error) {
		id, _, err = u.store.Begin(ctx, u.key(name), options, false)
		return err
	})
	return id, false, err
}

// copyLacksCRC copies the first byte of an object into the upload that replaces it. It reports whether that fails for the checksum.
func (u *uploader) copyLacksCRC(ctx context.Context, name, id string) (lacks bool) {
	_ = u.do(ctx, "write", name, func(ctx context.Context) error { // a range that cannot be copied for another reason is read
		part, err := u.store.CopyPart(ctx, u.uploadOf(name, id), 1, store.Ref{Key: u.key(name)}, store.Range{Length: 1})
		lacks = err == nil && !isCRC32C(part.CRC32C) || store.Details(err).Status == http.StatusBadRequest
		return err
	})
	return lacks
}

// isCRC32C says whether a text has the form of the checksum of one part.
func isCRC32C(text string) bool {
	sum, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(sum) == crc32.Size
}

// reservedParts is how many parts of an upload may be on their way without further memory.
const reservedParts = 4

// partSlots bounds the parts of one upload that are in memory. A part takes a slot when it is full. Once the link has started its request,
// it moves to the process's pool if that has room, and frees the slot. So the link's window decides how many are in flight.
type partSlots struct {
	taken chan struct{}
	pool  *memory.Pool // nil: parts keep their slots
}

// newPartSlots returns the slots of an upload. limit is the user's, or 0.
func newPartSlots(ctx context.Context, limit int) partSlots {
	if limit > 0 {
		return partSlots{taken: make(chan struct{}, limit)}
	}
	return partSlots{taken: make(chan struct{}, reservedParts), pool: memory.PoolOf(ctx)}
}

// take waits for a slot. started may be called at any time, and end is called once.
func (s partSlots) take(ctx context.Context, size int64) (started, end func(), err error) {
	select {
	case s.taken <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	var moved sync.Once
	release := func() { <-s.taken }
	started = func() {
		moved.Do(func() {
			if pooled := s.pool.TryAcquire(size); pooled != nil {
				release()
				release = pooled
			}
		})
	}
	return started, func() { moved.Do(func() {}); release() }, nil
}
