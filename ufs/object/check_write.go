package object

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// ProbeWrite asks a store that begins uploads without a request, as Azure does, whether it takes a write beside a name. See
// [ufs.CheckWritable].
func (u *uploader) ProbeWrite(ctx context.Context, name string) error {
	if _, beginsThere := u.store.(store.UploadLister); beginsThere {
		return nil
	}
	return u.tryWrite(ctx, name, store.Properties{})
}

// tryWrite has the store judge the write of a file, and makes none. It begins and aborts an upload. Where that takes no request, it sends a
// write beside the name whose condition cannot hold: a store checks the rights first.
func (u *uploader) tryWrite(ctx context.Context, name string, p store.Properties) error {
	const op = "check"
	if _, beginsThere := u.store.(store.UploadLister); beginsThere {
		var id string
		err := u.do(ctx, op, name, func(ctx context.Context) (err error) {
			id, _, err = u.store.Begin(ctx, u.key(name), p, false)
			return err
		})
		if err == nil {
			_ = u.forget(context.WithoutCancel(ctx), name, id) // it has no bytes
		}
		return err
	}
	name = path.Join(ufs.Parent(name), ufs.WriteCheckName)
	err := u.do(ctx, op, name, func(ctx context.Context) error {
		_, err := u.store.Put(ctx, u.key(name), withMD5(nil), p, store.Condition{ETag: "0x1"})
		return err
	})
	if err == nil { // the store ignores conditions
		_ = u.remover.remove(ctx, op, name) // without that right it takes writes all the same
	}
	if errno := ufs.Errno(err); errno == syscall.ESTALE || errno == syscall.ENOENT {
		return nil
	}
	return err
}

// CheckHeaders returns the refusal that a file with some headers would meet. Only tags cost requests: stores that have none refuse them, and
// all want a further right. A store that does not answer has refused nothing.
func (u *uploader) CheckHeaders(ctx context.Context, name string, h ufs.Headers) error {
	const op = "put"
	for field, value := range h.Fields {
		if u.opt.ASCIIMetadata && strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' || r > '~' }) {
			return u.failed(op, name, syscall.EINVAL, fmt.Sprintf("the store takes only ASCII in %.128q", field))
		}
	}
	if len(h.Tags) == 0 {
		return nil
	}
	return u.checkTags(ctx, op, name, h.Tags)
}

// checkTags returns the refusal that a new file with some tags would meet.
func (u *uploader) checkTags(ctx context.Context, op, name string, tags map[string]string) error {
	tagger, able := u.store.(store.Tagger)
	if !able {
		return u.failed(op, name, syscall.EOPNOTSUPP, noTags)
	}
	if err := tagger.CheckTags(tags); err != nil {
		return u.failed(op, name, syscall.EINVAL, err.Error())
	}
	return u.tagging.check(func() error {
		p := u.describer.put("")
		p.Tags = tags
		return u.tryWrite(ctx, name, p)
	})
}

// tagsAcceptedFor is how long a mount believes that its store takes tags. A writer of many objects then costs no more requests.
const tagsAcceptedFor = time.Minute

// acceptance is a store's answer to a test. The zero value has none.
type acceptance struct {
	mu    sync.Mutex
	until time.Time
}

// check returns the refusal of test, unless the store has lately refused none.
func (a *acceptance) check(test func() error) error {
	a.mu.Lock()
	believed := time.Now().Before(a.until)
	a.mu.Unlock()
	if believed {
		return nil
	}
	if err := test(); ufs.Refused(err) {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.until = time.Now().Add(tagsAcceptedFor)
	return nil
}
