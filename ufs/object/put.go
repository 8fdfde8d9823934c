package object

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"io/fs"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

var _ ufs.Changer = (*UFS)(nil)

// PutFile implements [ufs.Changer].
func (u *uploader) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	return u.putFile(ctx, d, content, false)
}

// putFile is PutFile. tests says that the caller has the turn to test the condition.
func (u *uploader) putFile(ctx context.Context, d ufs.Draft, content []byte, tests bool) (ufs.Info, error) {
	const op = "put"
	name, err := u.enterNew(ctx, op, d.Name)
	if err != nil {
		return ufs.Info{}, err
	}
	link := d.Attributes != nil && d.Attributes.Link != ""
	if d.Attributes != nil {
		if err := u.markers.markParent(ctx, name, u.clock.now(), link); err != nil {
			return ufs.Info{}, err
		}
	}
	size, payload := int64(len(content)), withMD5(content)
	_, tokenless := u.store.(store.PartMatcher)
	var p store.Properties
	var described bool // p is that of a write over basis
	var basis *store.Object
	o, err := u.conditions.apply(ctx, change{
		op: op, name: name, over: d.Over, strict: d.Strict, request: putting, testable: true, tests: tests, inherits: true,
		send: func(ctx context.Context, cond store.Condition, old *store.Object) (made store.Object, err error) {
			if !described || old != basis {
				if p, err = u.describer.describeDraft(ctx, op, old, name, d, content); err != nil {
					return made, err
				}
				described, basis = true, old
			}
			made, err = u.store.Put(ctx, u.key(name), payload, p, cond)
			made.Size = size
			return made, err
		},
		ours: func(ctx context.Context, o store.Object) (bool, error) {
			if own := hasToken(o, d.Token); own || d.Strict && !tokenless || o.Size != size || u.is(o, d.Over) || store.IsLink(o.Metadata) != link {
				return own && o.Size == size, nil
			}
			return u.holds(ctx, name, o, content)
		},
	})
	if err != nil {
		return ufs.Info{}, err
	}
	return u.written(name, o, d), nil
}

func hasToken(o store.Object, token string) bool {
	return token != "" && o.Metadata[tokenKey] == token
}

// The process that decides about a write knows the store's traits, the marks of directories and the recent keys. The one that has the bytes
// needs none of that: it gets a finished request. Whatever is unusual, such as a conflict, is left to PutFile or an upload.

const (
	// longestTest is the size of the largest file that is fetched to test a condition.
	longestTest = 16 << 20
	// verdictPatience is how long other files wait for that test. It takes two uploads, and saves each of them three requests.
	verdictPatience = 15 * time.Second
)

// putRequest is a PUT without its body.
type putRequest struct {
	Name       string
	Size       int64
	Properties store.Properties
	Condition  store.Condition
}

// putAnswer is the receipt of a putRequest.
type putAnswer struct {
	ETag, VersionID string
	LastModified    time.Time
	Failure         *ufs.Reason
}

// CheckPut implements [uploads.Bucket].
func (u *uploader) CheckPut(ctx context.Context, d ufs.Draft) uploads.PutCheck {
	check, want := uploads.PutCheck{End: func() {}}, conditionOf(d.Over)
	if d.Size > u.opt.PartSize || !u.conditions.testable(putting, want) {
		return check
	}
	trust := u.conditions.trustIn(putting, want)
	if d.Size <= longestTest {
		if end := trust.volunteer(ctx, verdictPatience); end != nil {
			check.Conditions, check.End = uploads.Untested, sync.OnceFunc(end)
			check.Test = func(ctx context.Context, content []byte) (ufs.Info, error) { return u.putFile(ctx, d, content, true) }
			return check
		}
	}
	if trust.verdict() == honored {
		check.Conditions = uploads.Checked
	}
	return check
}

// PutVia implements [uploads.Bucket].
func (u *uploader) PutVia(ctx context.Context, d ufs.Draft, h uploads.Holder) (_ ufs.Info, err error) {
	const op = "put"
	if d.Name, err = u.enterNew(ctx, op, d.Name); err != nil {
		return ufs.Info{}, err
	}
	if want := conditionOf(d.Over); !u.conditions.testable(putting, want) || u.conditions.trustIn(putting, want).verdict() != honored {
		return ufs.Info{}, uploads.ErrNotSent
	}
	request, err := u.preparePut(ctx, d)
	if err != nil {
		return ufs.Info{}, err
	}
	receipt, err := h.Send(request)
	var answer putAnswer
	if err == nil {
		err = u.decode(op, d.Name, receipt, &answer)
	}
	if err != nil {
		u.lister.noteWrite(d.Name, "", syscall.ECANCELED) // it may have arrived
		return ufs.Info{}, err
	}
	return u.concludePut(ctx, d, answer)
}

// preparePut does what has to come before the request, and returns that.
func (u *uploader) preparePut(ctx context.Context, d ufs.Draft) ([]byte, error) {
	if d.Attributes != nil {
		if err := u.markers.markParent(ctx, d.Name, u.clock.now(), false); err != nil {
			return nil, err
		}
	}
	u.writes.wait(ctx, d.Name)
	old, err := u.replaced(ctx, "put", d.Name, d.Over)
	if err != nil {
		return nil, err
	}
	r := putRequest{Name: d.Name, Size: d.Size, Condition: store.Condition{Absent: true}}
	if r.Properties, err = u.describer.describeDraft(ctx, "put", old, d.Name, d, nil); err != nil {
		return nil, err
	}
	if r.Properties.ACL != nil { // a worker of release 0.7 would drop it
		return nil, uploads.ErrNotSent
	}
	if d.Over != "" {
		if old == nil || old.ETag == "" || old.Content.Encoding != "" { // whether that stays depends on the bytes
			return nil, uploads.ErrNotSent
		}
		r.Condition = store.Condition{ETag: old.ETag}
	}
	var request bytes.Buffer
	err = gob.NewEncoder(&request).Encode(r) // metadata need not be UTF-8
	return request.Bytes(), err
}

func (u *uploader) concludePut(ctx context.Context, d ufs.Draft, a putAnswer) (_ ufs.Info, err error) {
	if a.Failure != nil {
		err = u.explain(ctx, "put", d.Name, a.Failure)
	}
	switch u.lister.noteWrite(d.Name, a.ETag, err); {
	case a.ETag != "":
		return u.written(d.Name, store.Object{ETag: a.ETag, VersionID: a.VersionID, LastModified: a.LastModified, Size: d.Size}, d), nil
	case ufs.Retryable(err):
		return ufs.Info{}, err
	}
	o, err := u.head(ctx, "put", d.Name) // a repeated request fails its condition if the first has arrived
	switch {
	case err == nil && made(o, d, note{Length: d.Size}):
		u.lister.noteWrite(d.Name, o.ETag, nil)
		return u.written(d.Name, o, d), nil
	case err != nil && ufs.Errno(err) != syscall.ENOENT:
		return ufs.Info{}, err
	}
	return ufs.Info{}, uploads.ErrNotSent
}

// SendPut implements [uploads.Bucket].
func (u *uploader) SendPut(ctx context.Context, request []byte, body uploads.Body) (string, error) {
	var r putRequest
	if gob.NewDecoder(bytes.NewReader(request)).Decode(&r) != nil || r.Condition.IsZero() || r.Size != body.Size {
		return "", u.failed("put", "", syscall.EINVAL, "not a conditional request for these bytes")
	}
	o, err := u.putBody(ctx, r, body)
	if err == nil {
		return encode(putAnswer{ETag: o.ETag, VersionID: o.VersionID, LastModified: o.LastModified}), nil
	}
	if at, is := errors.AsType[*fs.PathError](err); is {
		err = at.Err
	}
	return encode(putAnswer{Failure: &ufs.Reason{Errno: ufs.Errno(err), Text: err.Error(), Temporary: ufs.Retryable(err)}}), context.Cause(ctx)
}

// written describes the object that the write of a draft has made or found. Another program's object with the same bytes has not got its attributes.
func (u *uploader) written(name string, o store.Object, d ufs.Draft) ufs.Info {
	info := u.info(name, o)
	if answered := o.Key == ""; d.Attributes != nil && (answered || hasToken(o, d.Token) && store.DecodeAttributes(o.Metadata) != nil) {
		info.Described = info.ModTime
	}
	return info
}
