package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// pin is what is known of one version of an object: a Version, taken apart.
type pin struct {
	size int64
	etag string // without quotes; "": the store gives none, and modified stands in
	id   string // of the version, on a versioned bucket

	modified int64 // in seconds; only without an ETag
}

func (b *bucket) pinOf(o store.Object) pin {
	p := pin{size: o.Size, etag: o.ETag}
	if b.opt.Versioned && o.VersionID != "null" {
		p.id = o.VersionID
	}
	if p.etag == "" {
		p.modified = o.LastModified.Unix()
	}
	return p
}

// version writes a pin as letter, size, colon, proof. It ends in no space, for it also stands in headers.
func (p pin) version() ufs.Version {
	switch {
	case p.etag == "":
		return ufs.Version(fmt.Sprintf("t%d:%d", p.size, p.modified))
	case p.id != "":
		return ufs.Version(fmt.Sprintf("v%d:%s %s", p.size, p.id, p.etag))
	}
	return ufs.Version("e" + strconv.FormatInt(p.size, 10) + ":" + p.etag)
}

// parsePin takes a version apart.
func parsePin(v ufs.Version) (p pin, ok bool) {
	if len(v) < 2 {
		return p, false
	}
	size, proof, _ := strings.Cut(string(v[1:]), ":")
	n, err := strconv.ParseInt(size, 10, 64)
	if proof == "" || err != nil || n < 0 {
		return p, false
	}
	p.size = n
	switch v[0] {
	case 'e':
		p.etag = proof
	case 'v':
		p.id, p.etag, _ = strings.Cut(proof, " ")
		return p, p.id != "" && p.etag != ""
	case 't':
		p.modified, err = strconv.ParseInt(proof, 10, 64)
	default:
		return p, false
	}
	return p, err == nil
}

// info describes an object.
func (b *bucket) info(name string, o store.Object) ufs.Info {
	p := b.pinOf(o)
	return ufs.Info{Name: ufs.Base(name), Size: o.Size, ModTime: o.LastModified.UTC().Truncate(time.Second), Version: p.version(), Weak: p.etag == "", Archived: archived(o)}
}

// archived says whether an object is of a class that must be restored before it can be read.
func archived(o store.Object) bool {
	switch strings.ToUpper(o.StorageClass) {
	case "GLACIER", "DEEP_ARCHIVE", "ARCHIVE", "MAZ_ARCHIVE", "COLDARCHIVE", "DEEPCOLDARCHIVE":
		return true
	}
	return false
}

// tiered reports whether an object is of a class in which the store may move it to an archive tier. Only a HEAD shows that.
func tiered(o store.Object) bool {
	return strings.HasSuffix(strings.ToUpper(o.StorageClass), "INTELLIGENT_TIERING")
}

// needsRestore reports whether the store will refuse to read or copy an object that a HEAD has described.
func needsRestore(o store.Object) bool {
	if tiered(o) {
		return o.InArchiveTier
	}
	return !o.Restored
}

// sameBytes says whether two pins name the same bytes, under whatever ids.
func (p pin) sameBytes(q pin) bool {
	return p.size == q.size && p.etag == q.etag && p.modified == q.modified
}

// is says whether an object has the bytes of a version: it is that one, or a copy that we made of it.
func (b *bucket) is(o store.Object, v ufs.Version) bool {
	want, ok := parsePin(v)
	if !ok || want.size != o.Size {
		return false
	}
	if want.sameBytes(b.pinOf(o)) {
		return true
	}
	for before := range strings.SplitSeq(o.Metadata[wasKey], "|") {
		if p, ok := parsePin(ufs.Version(before)); ok && p.sameBytes(want) {
			return true
		}
	}
	return false
}

// Unchanged says whether an object only got another version when it was moved. See [ufs.Comparer].
func (b *bucket) Unchanged(ctx context.Context, name string, old, now ufs.Info) bool {
	name, err := b.enter(ctx, "stat", name)
	if err != nil || old.Size != now.Size {
		return false
	}
	o, err := b.head(ctx, "stat", name)
	return err == nil && b.pinOf(o).version() == now.Version && was(o, old.Version)
}

// differs says how an answer's header contradicts a pin; "" if it does not. missing: it lacks what would tell.
func (p pin) differs(h http.Header, versionID string) (text string, missing bool) {
	etag := strings.Trim(strings.TrimPrefix(h.Get("ETag"), "W/"), `"`)
	switch {
	case p.etag != "" && etag == "":
		return "the answer has no ETag that would prove the version", true
	case p.etag != "" && etag != p.etag:
		return "the object changed: its ETag is " + etag + " now", false
	case p.id != "" && cmp.Or(versionID, nullID) != p.id:
		return "the answer is of another version of the object", false
	case p.etag == "":
		modified, err := http.ParseTime(h.Get("Last-Modified"))
		if err != nil {
			return "the answer has neither ETag nor Last-Modified that would prove the version", true
		}
		if modified.Unix() != p.modified {
			return "the object changed: it was modified at " + modified.String(), false
		}
	}
	return "", false
}

// Open reads n bytes from off of version v. An answer that breaks off or stalls is continued by a range that is pinned to the same version.
func (b *bucket) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	name, err := b.enterRange(ctx, "open", name, v, off, n)
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return io.NopCloser(bytes.NewReader(nil)), nil
	}
	r, err := b.openRange(ctx, name, v, off, n)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// enterRange is enter for a range of a version.
func (b *bucket) enterRange(ctx context.Context, op, name string, v ufs.Version, off, n int64) (string, error) {
	name, err := b.enter(ctx, op, name)
	if err != nil {
		return "", err
	}
	want, ok := parsePin(v)
	if !ok || name == "" {
		return "", b.failed(op, name, syscall.EINVAL, "not a version of an object")
	}
	if err := ufs.CheckRange(want.size, off, n); err != nil {
		return "", &fs.PathError{Op: op, Path: b.path(name), Err: err}
	}
	return name, nil
}

// openRange opens what enterRange has accepted, n > 0. The reader's pin is the one that the bytes have now.
func (b *bucket) openRange(ctx context.Context, name string, v ufs.Version, off, n int64) (*reader, error) {
	const op = "open"
	want, _ := parsePin(v)
	r := &reader{bucket: b, ctx: ctx, name: name, pin: want, off: off, n: n}
	err := r.open()
	if want.id != "" && err != nil && !ufs.Retryable(err) {
		// The version may have expired, or the keys may not read by id. The current object serves if it has the same ETag and length.
		r.pin.id = ""
		if current := r.open(); current == nil || ufs.Retryable(current) {
			err = current
		}
	}
	if errno := ufs.Errno(err); errno == syscall.ESTALE || want.id != "" && err != nil && !ufs.Retryable(err) {
		// It may have been moved here, and have another version since.
		if o, missing := b.head(ctx, op, name); missing == nil && (was(o, v) || want.id != "" && was(o, r.pin.version())) {
			r.pin = b.pinOf(o)
			err = r.open()
		} else if errno == syscall.ESTALE && ufs.Errno(missing) == syscall.ENOENT { // SeaweedFS checks the condition first
			err = missing
		}
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// reader is a range of a pinned version.
type reader struct {
	io.ReadCloser // nil until it is open
	bucket        *bucket
	ctx           context.Context
	name          string
	pin           pin
	off, n        int64
}

func (r *reader) open() (err error) {
	r.ReadCloser, err = r.bucket.Link().Resume(r.ctx, link.Range{Off: r.off, N: r.n, Open: func(ctx context.Context, off, n int64) (*ufs.Exact, error) {
		part, err := r.bucket.transfer(ctx, r.name, r.pin, off, n)
		return part, r.bucket.explain(ctx, "open", r.name, err)
	}})
	return err
}

// Proven says that bytes are proven to be of the version as they come.
func (r *reader) Proven() bool { return true }

// transfer makes one attempt to read [off, off+n) of a pinned version, n > 0.
func (b *bucket) transfer(ctx context.Context, name string, want pin, off, n int64) (*ufs.Exact, error) {
	var part store.Range
	if off != 0 || n != want.size {
		part = store.Range{Offset: off, Length: n}
	}
	body, err := b.store.Get(ctx, store.Ref{Key: b.key(name), VersionID: want.id, ETag: want.etag}, part)
	if err != nil {
		return nil, err
	}
	if reason := judge(body, want, off, n); reason != nil {
		body.Close()
		return nil, &fs.PathError{Op: "open", Path: b.path(name), Err: reason}
	}
	return &ufs.Exact{Op: "read", Path: b.path(name), Body: &reading{body.ReadCloser, b, ctx, name}, Length: n, Whole: true}, nil
}

// judge decides from the head of an answer whether its body is [off, off+n) of the pinned version; nil if it is.
func judge(body store.Body, want pin, off, n int64) *ufs.Reason {
	status, h := body.Status, body.Header
	if text, missing := want.differs(h, body.Object.VersionID); missing {
		return &ufs.Reason{Errno: syscall.EIO, Text: text}
	} else if text != "" {
		return &ufs.Reason{Errno: syscall.ESTALE, Text: text}
	}
	if length := h.Get("Content-Length"); length != "" && length != fmt.Sprint(n) && status == http.StatusPartialContent {
		return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("asked for %d bytes, the store sends %s", n, length), Temporary: true}
	}
	if off == 0 && n == want.size {
		switch length := h.Get("Content-Length"); {
		case status != http.StatusOK:
			return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("a part (%d) was sent where no range was asked for", status), Temporary: true}
		case length != "" && length != fmt.Sprint(n):
			return &ufs.Reason{Errno: syscall.ESTALE, Text: fmt.Sprintf("the object changed: it has %s bytes now, had %d", length, n)}
		}
		return nil
	}
	got, exact := h.Get("Content-Range"), fmt.Sprintf("bytes %d-%d/%d", off, off+n-1, want.size)
	switch {
	case status != http.StatusPartialContent:
		return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("the store ignores ranges: it answered %d to one", status)}
	case got != exact:
		return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("asked for %q, the store sends %q", exact, got), Temporary: true}
	}
	return nil
}

// reading turns errors of a body into the caller's. End of data is left to [ufs.Exact] to judge.
type reading struct {
	io.ReadCloser
	bucket *bucket
	ctx    context.Context
	name   string
}

// Read implements io.Reader.
func (r *reading) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, io.ErrUnexpectedEOF) {
		err = r.bucket.explain(r.ctx, "read", r.name, err)
	}
	return n, err
}

// twins says whether two objects have the same bytes, as far as what is known of them proves it.
func (b *bucket) twins(x, y store.Object) bool {
	if x.ETag == "" && y.ETag == "" { // a length and a time prove nothing of two objects
		return x.Size == y.Size && (was(x, b.pinOf(y).version()) || was(y, b.pinOf(x).version()))
	}
	return b.is(x, b.pinOf(y).version()) || b.is(y, b.pinOf(x).version())
}

// readLink adds the target to the attributes of a link. An object whose content cannot be a target is a file without attributes.
func (b *bucket) readLink(ctx context.Context, name string, link ufs.Info) (*ufs.Attributes, error) {
	if link.Size == 0 || link.Size > longestTarget {
		return nil, nil
	}
	body, err := b.Open(ctx, name, link.Version, 0, link.Size)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	target, err := io.ReadAll(body)
	if err != nil || slices.Contains(target, 0) {
		return nil, err
	}
	link.Attributes.Link = string(target)
	return link.Attributes, nil
}

// holds says whether an object of the right length has exactly these bytes.
func (b *bucket) holds(ctx context.Context, name string, o store.Object, content []byte) (bool, error) {
	if sum := md5.Sum(content); o.Size == 0 || o.ETag == hex.EncodeToString(sum[:]) {
		return true, nil
	}
	body, err := b.Open(ctx, name, b.pinOf(o).version(), 0, o.Size) // not every ETag is an MD5
	var data []byte
	if err == nil {
		defer body.Close()
		data, err = io.ReadAll(body)
	}
	if ufs.Retryable(err) || ufs.Errno(err) == syscall.ECANCELED {
		return false, err
	}
	return err == nil && bytes.Equal(data, content), nil
}

// pinNow finds a version that is not empty as Open does, by reading one byte. It has another pin if it was moved.
func (b *bucket) pinNow(ctx context.Context, name string, v ufs.Version) (pin, error) {
	r, err := b.openRange(ctx, name, v, 0, 1)
	if err != nil {
		return pin{}, err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, r)
	return r.pin, err
}

// ETagOf implements [ufs.HeaderKeeper].
func (b *bucket) ETagOf(v ufs.Version) string { return conditionOf(v).etag }
