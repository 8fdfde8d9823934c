package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"io"
	"io/fs"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

var _ ufs.Changer = (*UFS)(nil)

// PutFile implements [ufs.Changer].
func (u *UFS) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	return u.putFile(ctx, d, content, false)
}

// putFile is PutFile. tests says that the caller has the turn to test the condition.
func (u *UFS) putFile(ctx context.Context, d ufs.Draft, content []byte, tests bool) (ufs.Info, error) {
	const op = "put"
	name, err := u.enterNew(ctx, op, d.Name)
	if err != nil {
		return ufs.Info{}, err
	}
	link := d.Attributes != nil && d.Attributes.Link != ""
	if d.Attributes != nil {
		if err := u.markParent(ctx, name, u.clock.now(), link); err != nil {
			return ufs.Info{}, err
		}
	}
	size, payload := int64(len(content)), withMD5(content)
	_, tokenless := u.store.(store.PartMatcher)
	var p store.Properties
	var described bool // p is that of a write over basis
	var basis *store.Object
	o, err := u.apply(ctx, change{
		op: op, name: name, over: d.Over, strict: d.Strict, request: putting, testable: true, tests: tests, inherits: true,
		send: func(ctx context.Context, cond store.Condition, old *store.Object) (made store.Object, err error) {
			if !described || old != basis {
				if p, err = u.describeDraft(ctx, op, old, name, d, content); err != nil {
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

// holds says whether an object of the right length has exactly these bytes.
func (u *UFS) holds(ctx context.Context, name string, o store.Object, content []byte) (bool, error) {
	if sum := md5.Sum(content); o.Size == 0 || o.ETag == hex.EncodeToString(sum[:]) {
		return true, nil
	}
	body, err := u.Open(ctx, name, u.pinOf(o).version(), 0, o.Size) // not every ETag is an MD5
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

// PutDir implements [ufs.Changer]. It does not look whether an object has the name.
func (u *UFS) PutDir(ctx context.Context, name string, _ fs.FileMode) error {
	name, err := u.enterTarget(ctx, "mkdir", name)
	if err != nil {
		return err
	}
	return u.mark(ctx, name)
}
