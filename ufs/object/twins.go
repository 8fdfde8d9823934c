package object

import (
	"context"
	"sync"

	"goosefs/ufs/object/store"
)

// proveTwins reports whether the source of a pair, as it was listed, and its target have the same bytes. ENOENT says that one is gone.
func (u *UFS) proveTwins(ctx context.Context, op, from, to string, p pair) (bool, error) {
	if !p.taken || p.source.size != p.target.size {
		return false, nil
	}
	if u.copies.take(p) || u.twins(p.source.object(), p.target.object()) {
		return true, nil
	}
	target, err := u.head(ctx, op, to+"/"+p.rest)
	if err != nil || u.twins(p.source.object(), target) {
		return err == nil, err
	}
	source, err := u.head(ctx, op, from+"/"+p.rest)
	return err == nil && source.ETag == p.source.etag && u.twins(source, target), err
}

// ownCopies remembers the copies of a directory's objects that got another ETag, as under KMS. Their metadata proves what they are copies
// of, but only to a HEAD. So an entry saves one request, and may be dropped at any time. The zero value is empty.
type ownCopies struct {
	mu    sync.Mutex
	etags map[string][2]string // of the source and the copy, by the key of the copy
}

func (c *ownCopies) add(key string, source, made store.Object) {
	if source.ETag == made.ETag || source.ETag == "" || made.ETag == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.etags == nil || len(c.etags) >= trialKeys {
		c.etags = map[string][2]string{}
	}
	c.etags[key] = [2]string{source.ETag, made.ETag}
}

// take reports whether the target of a pair is a known copy of its source, and forgets it.
func (c *ownCopies) take(p pair) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	etags, known := c.etags[p.target.key]
	if delete(c.etags, p.target.key); len(c.etags) == 0 {
		c.etags = nil
	}
	return known && etags == [2]string{p.source.etag, p.target.etag}
}

// twins says whether two objects have the same bytes, as far as what is known of them proves it.
func (u *UFS) twins(a, b store.Object) bool {
	if a.ETag == "" && b.ETag == "" { // a length and a time prove nothing of two objects
		return a.Size == b.Size && (was(a, u.pinOf(b).version()) || was(b, u.pinOf(a).version()))
	}
	return u.is(a, u.pinOf(b).version()) || u.is(b, u.pinOf(a).version())
}
