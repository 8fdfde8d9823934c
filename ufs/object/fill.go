package object

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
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

func (u *UFS) decode(op, name, text string, into any) error {
	if err := json.Unmarshal([]byte(text), into); err != nil {
		return u.failed(op, name, syscall.ENOENT, "not an upload of a bucket")
	}
	return nil
}

// Begin implements [ufs.Changer].
func (u *UFS) Begin(ctx context.Context, d ufs.Draft) (string, error) {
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
	p, err := u.describeDraft(ctx, "begin", old, name, d, nil)
	if err != nil {
		return "", err
	}
	if h.Upload, h.CRC, err = u.beginOver(ctx, name, p, d.Over); err != nil {
		return "", err
	}
	return encode(h), nil
}

// Fill implements [ufs.Changer].
func (u *UFS) Fill(ctx context.Context, name, upload string) (ufs.Filler, error) {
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
func (u *UFS) Complete(ctx context.Context, d ufs.Draft, upload, receipt string) (ufs.Info, error) {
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
		err = u.markParent(ctx, name, h.Begun, false)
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
func (u *UFS) completeOver(ctx context.Context, op string, to ufs.Object, id string, parts []store.Part, size int64, ours func(context.Context, store.Object) (bool, error)) (o store.Object, err error) {
	used, spoiled, requests := false, false, 0
	o, err = u.apply(ctx, change{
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
func (u *UFS) wantCompleted(ctx context.Context, op, name string, ours func(context.Context, store.Object) (bool, error)) error {
	o, err := u.head(ctx, op, name)
	found := false
	if err == nil {
		found, err = ours(ctx, o)
	}
	if err == nil && !found || ufs.Errno(err) == syscall.ENOENT {
		err = u.failed(op, name, syscall.ENOENT, "the store has confirmed the upload, and does not have its object")
		u.noteWrite(name, "", syscall.ECANCELED) // what was noted of the answer is not known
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
func (u *UFS) uploaded(ctx context.Context, op string, o store.Object, d ufs.Draft, n note) (is bool, err error) {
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
func (u *UFS) Landed(ctx context.Context, d ufs.Draft, receipt string) (ufs.Info, error) {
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
		err = u.markParent(ctx, name, o.LastModified.Unix(), false)
	}
	return u.written(name, o, d), err
}

// Cancel implements [ufs.Changer]. A token leads to no upload: a store does not show their metadata.
func (u *UFS) Cancel(ctx context.Context, d ufs.Draft, upload string) error {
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
