package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// handle is what any process needs to know of an upload in parts. Its receipt is a [note].
type handle struct {
	Name   string `json:"name,omitempty"` // that the upload will get
	Upload string `json:"upload,omitempty"`
	Token  string `json:"token,omitempty"`
	CRC    bool   `json:"crc,omitempty"` // its parts are checked by CRC32C
	// Begun is the store's time at the start, if the object has attributes. Some stores make that the object's time.
	Begun int64 `json:"begun,omitempty"`
	partPlan
}

func encode(v any) string {
	text, _ := json.Marshal(v) // strings and numbers
	return string(text)
}

func (u *uploader) decode(op, name, text string, into any) error {
	if err := json.Unmarshal([]byte(text), into); err != nil {
		return u.failed(op, name, syscall.ENOENT, "not an upload of a bucket")
	}
	return nil
}

// Begin implements [ufs.Changer].
func (u *uploader) Begin(ctx context.Context, d ufs.Draft) (string, error) {
	name, err := u.enterNew(ctx, "begin", d.Name)
	if err != nil {
		return "", err
	}
	old, err := u.replaced(ctx, "begin", name, d.Over)
	if err != nil {
		return "", err
	}
	h := handle{Name: name, Token: d.Token, partPlan: u.planParts(d.Size)}
	if h.Part > mostPart {
		return "", u.failed("begin", name, syscall.EFBIG, "")
	}
	if d.Attributes != nil {
		h.Begun = u.clock.now()
	}
	p, err := u.describer.describeDraft(ctx, "begin", old, name, d, nil)
	if err != nil {
		return "", err
	}
	if h.Upload, h.CRC, err = u.beginOver(ctx, name, p, d.Over); err != nil {
		return "", err
	}
	return encode(h), nil
}

// Fill implements [ufs.Changer].
func (u *uploader) Fill(ctx context.Context, name, upload string) (ufs.Filler, error) {
	const op = "fill"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return nil, err
	}
	var h handle
	if err := u.decode(op, name, upload, &h); err != nil {
		return nil, err
	}
	if h.Upload == "" || h.Part <= 0 {
		return nil, u.failed(op, name, syscall.ENOENT, "not an upload that can be filled")
	}
	w := u.newUpload(ctx, h.Name)
	w.id, w.crc, w.token, w.plan = h.Upload, h.CRC, h.Token, h.partPlan
	return &filler{w: w, sources: map[ufs.Object]*source{}}, nil
}

// filler is an upload being filled, for one goroutine.
type filler struct {
	w       *upload
	sources map[ufs.Object]*source // that Splice has found
	held    span                   // spliced and in no part yet: the next Splice may continue it
}

// Write implements io.Writer.
func (f *filler) Write(p []byte) (int, error) {
	if err := f.place(0); err != nil {
		return 0, err
	}
	return f.w.write(p)
}

// EndWith implements [uploads.Interruptible].
func (f *filler) EndWith(ctx context.Context) (stop func() bool) { return f.w.endWith(ctx, "write") }

// Finish implements [ufs.Filler].
func (f *filler) Finish(ctx context.Context) (string, error) {
	defer f.Abort()
	if _, err := f.w.u.enter(ctx, "finish", f.w.name); err != nil {
		return "", err
	}
	defer f.w.endWith(ctx, "finish")()
	if err := f.place(0); err != nil {
		return "", err
	}
	if err := f.w.settle(ctx); err != nil {
		return "", err
	}
	if err := f.confirm(ctx); err != nil {
		return "", err
	}
	return encode(f.w.note()), nil
}

// Abort implements [ufs.Filler].
func (f *filler) Abort() {
	f.w.cancel(f.w.u.failed("write", f.w.name, syscall.EBADF, ""))
	f.w.wait.Wait()
	f.w.part = nil
}

// Complete implements [ufs.Changer].
func (u *uploader) Complete(ctx context.Context, d ufs.Draft, upload, receipt string) (ufs.Info, error) {
	const op = "complete"
	name, err := u.enterTarget(ctx, op, d.Name)
	var h handle
	var n note
	if err == nil {
		err = u.decode(op, name, upload, &h)
	}
	if err == nil {
		err = u.decode(op, name, receipt, &n)
	}
	if h.Begun == 0 {
		d.Attributes = nil
	} else if err == nil {
		err = u.markers.markParent(ctx, name, h.Begun, false)
	}
	if err != nil {
		return ufs.Info{}, err
	}
	var info ufs.Info
	switch {
	case h.Name != name || h.Upload != n.Upload:
		info, err = u.Landed(ctx, d, receipt)
	default:
		var o store.Object
		o, err = u.completeOver(ctx, op, ufs.Object{Name: name, Version: d.Over, Strict: d.Strict}, n.Upload, n.parts(), n.Length, func(ctx context.Context, o store.Object) (bool, error) {
			return u.uploaded(ctx, op, o, d, n)
		})
		info = u.written(name, o, d)
		if n.Uneven && errors.Is(err, errPartsRefused) {
			u.equalParts.Store(true)
			u.warn("the store refuses parts of different sizes: later uploads have equal ones", "bucket", u.opt.Bucket)
		}
	}
	if err != nil {
		return ufs.Info{}, err
	}
	return info, nil
}

// completeOver makes an object of the parts of an upload, in place of a version.
//
// A store that was interrupted during a completion may answer its repetition with success although it has made no object (MinIO). So such an
// answer is not believed before the object has been seen. [ufs.Changer.Landed] does that for a caller that repeats the whole call.
func (u *uploader) completeOver(ctx context.Context, op string, to ufs.Object, id string, parts []store.Part, size int64, ours func(context.Context, store.Object) (bool, error)) (o store.Object, err error) {
	used, spoiled, requests := false, false, 0
	o, err = u.conditions.apply(ctx, change{
		op: op, name: to.Name, over: to.Version, strict: to.Strict, request: completing,
		send: func(ctx context.Context, cond store.Condition, _ *store.Object) (store.Object, error) {
			made, err := u.store.Commit(ctx, u.uploadOf(to.Name, id), parts, cond)
			made.Size, used, requests = size, err == nil, requests+1
			if reason := uselessUpload(err); reason != nil {
				err, spoiled = reason, true
			}
			return made, err
		},
		ours: ours,
	})
	if err == nil && used && requests > 1 {
		err = u.wantCompleted(ctx, op, to.Name, ours)
		spoiled = err != nil
	}
	if err == nil && used {
		u.noteCompletion(ctx, op, to.Name, o)
	}
	if err == nil && !used || spoiled && ufs.Errno(err) == syscall.ENOENT { // another upload of the same write may have made the object
		_ = u.forget(ctx, to.Name, id)
	}
	return o, err
}

// wantCompleted is ENOENT unless a name has the object of a completion.
func (u *uploader) wantCompleted(ctx context.Context, op, name string, ours func(context.Context, store.Object) (bool, error)) error {
	o, err := u.head(ctx, op, name)
	found := false
	if err == nil {
		found, err = ours(ctx, o)
	}
	if err == nil && !found || ufs.Errno(err) == syscall.ENOENT {
		err = u.failed(op, name, syscall.ENOENT, "the store has confirmed the upload, and does not have its object")
		u.lister.noteWrite(name, "", syscall.ECANCELED) // what was noted of the answer is not known
	}
	return err
}

var errPartsRefused = errors.New("the store does not take the parts")

// uselessUpload returns the reason of a refusal to complete after which only a new upload can succeed; nil for any other error.
func uselessUpload(err error) *ufs.Reason {
	switch refusal := store.Details(err); refusal.Kind {
	case store.Overtaken:
		return &ufs.Reason{Errno: syscall.ENOENT, Text: "the store has given up the upload, since its key changed meanwhile (" + refusal.Code + ")"}
	case store.PartsRefused:
		return &ufs.Reason{Errno: syscall.ENOENT, Text: "the store does not take the parts of the upload (" + refusal.Code + ")", Cause: errPartsRefused}
	}
	return nil
}

// made says whether an object is the file of a draft. The note's length is negative if it is not known.
func made(o store.Object, d ufs.Draft, n note) bool {
	return (hasToken(o, d.Token) || hasToken(o, n.Token)) && (n.Length < 0 || o.Size == n.Length)
}

// uploaded is [made], also for a store that keeps no token, and for an object that had no room for one.
func (u *uploader) uploaded(ctx context.Context, op string, o store.Object, d ufs.Draft, n note) (is bool, err error) {
	matcher, tokenless := u.store.(store.PartMatcher)
	if !tokenless || o.Size != n.Length || u.is(o, d.Over) {
		return made(o, d, n) || o.Metadata[tokenKey] == "" && !d.Strict && o.ETag == n.etag(), nil
	}
	err = u.doLong(ctx, op, d.Name, func(ctx context.Context) (err error) {
		is, err = matcher.IsMadeOf(ctx, o, n.parts())
		return err
	})
	return is, err
}

// Landed implements [ufs.Changer].
func (u *uploader) Landed(ctx context.Context, d ufs.Draft, receipt string) (ufs.Info, error) {
	const op = "stat"
	name, err := u.enterTarget(ctx, op, d.Name)
	n := note{Length: -1}
	if err == nil && receipt != "" {
		err = u.decode(op, name, receipt, &n)
	}
	if err != nil {
		return ufs.Info{}, err
	}
	o, err := u.head(ctx, op, name)
	if err != nil {
		return ufs.Info{}, err
	}
	if is, err := u.uploaded(ctx, op, o, d, n); !is || err != nil {
		return ufs.Info{}, cmp.Or(err, u.failed(op, name, syscall.ENOENT, "the object is of another write"))
	}
	if d.Attributes != nil && u.ListsLate() {
		err = u.markers.markParent(ctx, name, o.LastModified.Unix(), false)
	}
	return u.written(name, o, d), err
}

// Cancel implements [ufs.Changer]. A token leads to no upload: a store does not show their metadata.
func (u *uploader) Cancel(ctx context.Context, d ufs.Draft, upload string) error {
	const op = "cancel"
	name, err := u.enterTarget(ctx, op, d.Name)
	var h handle
	if err != nil || upload == "" || u.decode(op, name, upload, &h) != nil || h.Upload == "" {
		return err
	}
	return u.forget(ctx, h.Name, h.Upload)
}

// note is the receipt of a filled upload: what its completion needs.
type note struct {
	Name   string   `json:"name"` // that the upload will get
	Upload string   `json:"upload"`
	Token  string   `json:"token"`
	Length int64    `json:"length"`
	Parts  []string `json:"parts"`          // ETags
	Sums   []string `json:"sums,omitempty"` // CRC32C of the parts, if the store checked them by that
	// Numbers are those of the parts, if the writer has chosen them.
	Numbers []int `json:"numbers,omitempty"`

	Uneven bool `json:"uneven,omitempty"` // the parts would not do for a store that wants equal ones
}

// note describes an upload whose parts are all up.
func (w *upload) note() note {
	n := note{Name: w.name, Upload: w.id, Token: w.token, Length: w.size, Uneven: w.sizes.uneven}
	for _, part := range w.mu.parts {
		n.Parts = append(n.Parts, part.ETag)
		if w.crc {
			n.Sums = append(n.Sums, part.CRC32C)
		}
	}
	return n
}

// etag returns the ETag that S3 gives an object of these parts.
func (n note) etag() string {
	sums, _ := hex.DecodeString(strings.ReplaceAll(strings.Join(n.Parts, ""), `"`, "")) // what is no MD5 gives an ETag that no object has
	return fmt.Sprintf("%x-%d", md5.Sum(sums), len(n.Parts))
}

// parts are the parts as the request that completes the upload names them.
func (n note) parts() []store.Part {
	parts := make([]store.Part, len(n.Parts))
	for i, etag := range n.Parts {
		parts[i] = store.Part{Number: i + 1, ETag: etag}
		if i < len(n.Numbers) {
			parts[i].Number = n.Numbers[i]
		}
		if i < len(n.Sums) {
			parts[i].CRC32C = n.Sums[i]
		}
	}
	return parts
}

const (
	mostGivenPart = 5 << 30  // bytes of a part whose length the writer chooses
	partInMemory  = 16 << 20 // a longer one waits in a temporary file
)

// FillPart implements [ufs.PartTaker].
func (u *uploader) FillPart(ctx context.Context, name, upload string, number int) (ufs.Filler, error) {
	const op = "fill"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return nil, err
	}
	f := &partFiller{u: u, number: number}
	if err := u.decode(op, name, upload, &f.upload); err != nil {
		return nil, err
	}
	if f.upload.Upload == "" || f.upload.Name != name || number < 1 || number > mostParts {
		return nil, u.failed(op, name, syscall.ENOENT, "not an upload that takes this part")
	}
	return f, nil
}

// partFiller keeps a part until it is whole: its request begins with its length and checksum, and may have to be repeated. It is for
// one goroutine.
type partFiller struct {
	u      *uploader
	upload handle
	number int

	size   int64
	memory []byte
	file   *os.File // without a name; it takes the place of memory
}

// Write implements io.Writer.
func (f *partFiller) Write(p []byte) (int, error) {
	if f.size += int64(len(p)); f.size > mostGivenPart {
		return 0, f.u.failed("write", f.upload.Name, syscall.EFBIG, "a part has at most 5 GiB")
	}
	if f.size <= partInMemory {
		f.memory = append(f.memory, p...)
	} else if err := f.spool(p); err != nil {
		return 0, f.u.failed("write", f.upload.Name, syscall.EIO, "cannot keep a part in TMPDIR: "+err.Error())
	}
	return len(p), nil
}

func (f *partFiller) spool(p []byte) (err error) {
	if f.file == nil {
		if f.file, err = os.CreateTemp("", "goosefs-part-"); err != nil {
			return err
		}
		if err := os.Remove(f.file.Name()); err != nil {
			return err
		}
		if _, err := f.file.Write(f.memory); err != nil {
			return err
		}
		f.memory = nil
	}
	_, err = f.file.Write(p)
	return err
}

// Finish implements [ufs.Filler].
func (f *partFiller) Finish(ctx context.Context) (string, error) {
	defer f.Abort()
	u, h := f.u, f.upload
	n := note{Name: h.Name, Upload: h.Upload, Token: h.Token, Length: f.size, Numbers: []int{f.number}}
	body := uploads.Body{Data: bytes.NewReader(f.memory), Size: f.size}
	if f.file != nil {
		body.Data = f.file
	}
	payload, err := u.payloadOf(body, crcOrMD5(h.CRC))
	if err != nil {
		return "", u.failed("write", h.Name, syscall.EIO, "cannot read a part from TMPDIR: "+err.Error())
	}
	part, err := u.putPart(ctx, h.Name, h.Upload, f.number, payload)
	if err != nil {
		return "", err
	}
	if n.Parts = []string{part.ETag}; h.CRC {
		n.Sums = []string{payload.CRC32C}
	}
	return encode(n), nil
}

// Abort implements [ufs.Filler].
func (f *partFiller) Abort() {
	if f.memory = nil; f.file != nil {
		f.file.Close()
	}
}

// JoinParts implements [ufs.PartTaker].
func (u *uploader) JoinParts(name, upload string, receipts []string) (string, error) {
	const op = "join"
	var h handle
	if err := u.decode(op, name, upload, &h); err != nil {
		return "", err
	}
	all := note{Name: h.Name, Upload: h.Upload, Token: h.Token}
	for _, receipt := range receipts {
		var n note
		if err := u.decode(op, name, receipt, &n); err != nil {
			return "", err
		}
		if n.Upload != h.Upload || len(n.Numbers) != 1 {
			return "", u.failed(op, name, syscall.ENOENT, "not a part of the upload")
		}
		all.Length += n.Length
		all.Numbers, all.Parts, all.Sums = append(all.Numbers, n.Numbers...), append(all.Parts, n.Parts...), append(all.Sums, n.Sums...)
	}
	return encode(all), nil
}

var _ uploads.Bucket = (*UFS)(nil)

// sentPart is the receipt of one part. A file has thousands, so it is short.
type sentPart struct {
	Size int64  `json:"n"`
	ETag string `json:"e"`
	Sum  string `json:"c,omitempty"`
}

func (u *uploader) openHandle(upload string) (h handle, err error) {
	const op = "write"
	if err = u.decode(op, "", upload, &h); err == nil && (h.Upload == "" || h.Part <= 0) {
		err = u.failed(op, h.Name, syscall.ENOENT, "not an upload that takes parts")
	}
	return h, err
}

// LayoutOf implements [uploads.Bucket].
func (u *uploader) LayoutOf(upload string) (uploads.Layout, error) {
	h, err := u.openHandle(upload)
	layout := h.writtenParts()
	layout.Parallel = max(u.opt.Parallel, 0)
	if h.Length > 0 && !h.Equal {
		bounds := h.layout(0, u.opt.MostCopy)
		layout.Shortest, layout.LongestCopy = bounds.shortest, bounds.longest
	}
	return layout, err
}

// SendPart implements [uploads.Bucket].
func (u *uploader) SendPart(ctx context.Context, upload string, index int, body uploads.Body) (receipt string, err error) {
	h, err := u.openHandle(upload)
	if err != nil {
		return "", err
	}
	payload, err := u.payloadOf(body, crcOrMD5(h.CRC))
	if err != nil {
		return "", err
	}
	part, err := u.putPart(ctx, h.Name, h.Upload, index+1, payload)
	if err != nil {
		return "", err
	}
	return encode(sentPart{body.Size, part.ETag, part.CRC32C}), nil
}

// Join implements [uploads.Bucket].
func (u *uploader) Join(upload string, length int64, receipts []string) (string, error) {
	const op = "join"
	h, err := u.openHandle(upload)
	if err != nil {
		return "", err
	}
	all := note{Name: h.Name, Upload: h.Upload, Token: h.Token}
	var sizes partSizes
	for i, receipt := range receipts {
		var part sentPart
		if u.decode(op, h.Name, receipt, &part) != nil || h.Length == 0 && part.Size != h.writtenParts().SizeIn(length, i) {
			return "", u.failed(op, h.Name, syscall.ENOENT, fmt.Sprintf("the upload lacks part %d", i+1))
		}
		sizes.add(part.Size)
		all.Length, all.Parts = all.Length+part.Size, append(all.Parts, part.ETag)
		if h.CRC {
			all.Sums = append(all.Sums, part.Sum)
		}
	}
	if all.Length != length || len(receipts) > mostParts {
		return "", u.failed(op, h.Name, syscall.ENOENT, fmt.Sprintf("the upload has %d bytes in %d parts, and the file has %d", all.Length, len(receipts), length))
	}
	all.Uneven = sizes.uneven
	return encode(all), nil
}

// Sweep gives up the uploads below the mount that were begun longer ago than age, and than the mount's own CleanAge, and never
// completed. The store keeps and charges their parts until then. It does not tell which program began them, so nothing is
// given up unless the mount has a CleanAge.
func (u *uploader) Sweep(ctx context.Context, age time.Duration) (gone int, err error) {
	const op = "sweep"
	lister, ok := u.store.(store.UploadLister)
	if !ok || u.opt.CleanAge <= 0 {
		return 0, nil
	}
	before := time.Now().Add(-max(age, u.opt.CleanAge))
	var old []store.Object
	list := func(ctx context.Context, token string) (store.Page, error) {
		return lister.ListUploads(ctx, u.prefix, token)
	}
	for upload, err := range u.entries(ctx, op, "", list) {
		if err != nil {
			return 0, err
		}
		if upload.LastModified.Before(before) {
			old = append(old, upload)
		}
	}
	for _, upload := range old {
		if err := u.forget(ctx, strings.TrimPrefix(upload.Key, u.prefix), upload.UploadID); err != nil {
			return gone, err
		}
		gone++
	}
	return gone, nil
}
