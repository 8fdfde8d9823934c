package writeback

import (
	"context"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
)

// What S3 clients put through the proxy reaches a bucket as they have put it: with its headers and tags, and without markers for the
// directories that its key implies.

// headers are those that the client has given the file of a task; nil if it came another way.
func (t *try) headers(k *task) *ufs.Headers {
	if held := k.HeldPut().Description; held != nil {
		return headersOf(held)
	}
	n, _, err := t.Store.Get(k.File)
	if err != nil || n.Description() == nil {
		return nil // if it is gone, a later record replaces or removes it
	}
	return headersOf(n.Description())
}

func headersOf(description []byte) *ufs.Headers {
	return headersIn(wire.DecodeDescription(description))
}

func headersIn(d *clusterpb.ObjectDescription) *ufs.Headers {
	if !d.GetPut() {
		return nil
	}
	h := &ufs.Headers{Fields: map[string]string{}, Tags: d.GetTags()}
	for name, value := range d.GetHeaders() {
		h.Fields[name] = string(value)
	}
	return h
}

// headersWithin is how long a bucket may take to judge the headers of a file. After that the file is accepted, as during any outage.
const headersWithin = 2 * time.Second

// CheckHeaders returns the refusal that a file with a description would meet in its bucket.
func (l *Log) CheckHeaders(ctx context.Context, file string, d *clusterpb.ObjectDescription) error {
	m, h := l.Store.MountAt(file), headersIn(d)
	if m.ID == 0 || h == nil || stopped(m) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), headersWithin)
	defer cancel()
	var refusal error
	_ = l.use(m, func(s store) error { // one that cannot be opened has refused nothing
		if bucket, is := s.plain.(interface {
			CheckHeaders(context.Context, string, ufs.Headers) error
		}); is {
			refusal = bucket.CheckHeaders(ctx, nameIn(m, file), *h)
		}
		return nil
	})
	if refusal == nil {
		return nil
	}
	errno := ufs.Errno(refusal)
	if errno == syscall.EACCES { // of the mount's keys, not of the caller
		errno = syscall.EPERM
	} else if errno != syscall.EOPNOTSUPP {
		errno = syscall.EINVAL
	}
	return errorf(file, errno, "cannot store %s with these tags and headers: %v", file, ufs.WithoutPath(refusal))
}

// implied reports whether the store needs nothing of the directory of a task but the keys below it.
func (t *try) implied(s store, k *task) bool {
	if _, bucket := s.plain.(ufs.HeaderKeeper); !bucket {
		return false
	}
	n, _, err := t.Store.Get(k.File)
	if err != nil || !n.MadeForKeys() {
		return false
	}
	parent, _, err := t.Store.Get(n.ParentID)
	return err == nil && n.Implied(&parent, n.Owner, n.Group)
}

// madeForKeys reports whether the directory of a task may never have been in the store.
func (t *try) madeForKeys(k *task) bool {
	n, _, err := t.Store.Get(k.File)
	return err == nil && n.MadeForKeys()
}

// AwaitDir returns when the store has a directory that was made.
func (l *Log) AwaitDir(ctx context.Context, dir int64) error {
	if r := l.Store.RecordOf(dir, metastore.Mkdir); r != nil {
		return l.await(ctx, r.Seq)
	}
	return nil
}

// changeBucket makes a request that changes no bytes and no version, at once. So it needs no record: if it fails, its caller hears of it.
func (l *Log) changeBucket(ctx context.Context, r metastore.Resolution, do func(store, ufs.HeaderKeeper) error) error {
	if err := stopped(r.Mount); err != nil {
		return err
	}
	if err := l.Leader.Confirm(ctx); err != nil {
		return err
	}
	err := l.use(r.Mount, func(s store) error {
		bucket, is := s.plain.(ufs.HeaderKeeper)
		if !is {
			return nil
		}
		return do(s, bucket)
	})
	switch errno := ufs.Errno(err); {
	case err == nil:
		return nil
	case errno == syscall.EACCES: // of the mount's keys, not of the caller
		return errorf(r.Path, syscall.EPERM, "%v", err)
	case errno == 0 || ufs.Retryable(err):
		return errorf(r.Path, syscall.EIO, "%v", err)
	default:
		return errorf(r.Path, errno, "%v", err)
	}
}

// SetTags replaces the tags of a persisted file in its bucket.
func (l *Log) SetTags(ctx context.Context, r metastore.Resolution, tags map[string]string) error {
	return l.changeBucket(ctx, r, func(_ store, bucket ufs.HeaderKeeper) error {
		return bucket.SetTags(ctx, ufs.Object{Name: r.Rel, Version: ufs.Version(r.Inode.Version)}, tags)
	})
}

// SetMarker has the bucket of a persisted directory keep a marker for it, or none.
func (l *Log) SetMarker(ctx context.Context, r metastore.Resolution, marked bool) error {
	return l.changeBucket(ctx, r, func(s store, bucket ufs.HeaderKeeper) error {
		if !marked {
			return bucket.Unmark(ctx, r.Rel)
		}
		if marker, err := bucket.MarkerOf(ctx, r.Rel); marker != ufs.NoMarker || err != nil {
			return err
		}
		return s.PutDir(ctx, r.Rel, 0)
	})
}
