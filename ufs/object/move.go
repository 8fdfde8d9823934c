package object

import (
	"context"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// mostTested is the length of the longest object that is copied twice to test a condition.
const mostTested = 1 << 20

// Copies implements [ufs.Changer].
func (cp *copier) Copies() bool { return true }

// MoveFile implements [ufs.Changer].
func (cp *copier) MoveFile(ctx context.Context, from, to ufs.Object) (info ufs.Info, err error) {
	const op = "rename"
	if from.Name, to.Name, err = cp.enterBoth(ctx, op, from.Name, to.Name); err != nil {
		return info, err
	}
	source, err := cp.head(ctx, op, from.Name)
	if err == nil && !cp.is(source, from.Version) {
		err = cp.failed(op, from.Name, syscall.ESTALE, "the object changed")
	}
	var o store.Object
	described := cp.KeepsAttributes() && store.DecodeAttributes(source.Metadata) != nil
	if err == nil && described {
		err = cp.markers.markParent(ctx, to.Name, cp.clock.now(), store.IsLink(source.Metadata))
	}
	if err == nil {
		o, err = cp.copyOver(ctx, op, from.Name, to, source)
	}
	if errno := ufs.Errno(err); errno == syscall.ENOENT || errno == syscall.ESTALE { // an earlier try may have got further
		var other error
		if o, other = cp.head(ctx, op, to.Name); other == nil && cp.is(o, from.Version) {
			err = nil
		} else if other != nil && ufs.Errno(other) != syscall.ENOENT {
			err = other
		}
	}
	if err != nil {
		return info, err
	}
	if info = cp.info(to.Name, o); described {
		info.Described = info.ModTime
	}
	return info, nil
}

// copyOver copies an object, which a HEAD has described, in place of a version. ESTALE and ENOENT are about the source.
func (cp *copier) copyOver(ctx context.Context, op, from string, to ufs.Object, source store.Object) (store.Object, error) {
	source, err := cp.describer.withACL(ctx, op, from, "", source)
	if err != nil {
		return store.Object{}, err
	}
	return cp.copyUnless(ctx, op, from, to, source, func(o store.Object) bool { return cp.twins(source, o) })
}

// copyUnless is copyOver. copied reports whether an object is the result of an earlier try.
func (cp *copier) copyUnless(ctx context.Context, op, from string, to ufs.Object, source store.Object, copied func(store.Object) bool) (o store.Object, err error) {
	inPlace := from == to.Name // which changes the attributes
	inParts := inPlace && cp.copyRenewsTime.lacked.Load()
	ours := func(_ context.Context, o store.Object) (bool, error) {
		if inParts && o.ETag == source.ETag && !o.LastModified.After(source.LastModified) {
			return false, nil
		}
		link := store.IsLink(source.Metadata)
		return copied(o) && store.IsLink(o.Metadata) == link && (!inPlace || sameAttributes(source.Metadata, o.Metadata)), nil
	}
	ch := change{
		op: op, name: to.Name, over: to.Version, request: copying, testable: source.Size <= mostTested && !inPlace,
		send: func(ctx context.Context, cond store.Condition, _ *store.Object) (store.Object, error) {
			return cp.copyWhole(ctx, from, "", to.Name, source, cond)
		},
		ours: ours,
		possible: func(ctx context.Context) error {
			now, err := cp.head(ctx, op, from)
			if err == nil && now.ETag != source.ETag {
				err = cp.failed(op, from, syscall.ESTALE, "the object changed")
			}
			return err
		},
	}
	whole := source.Size <= cp.opt.MostCopy && !inParts
	faster := whole && !inPlace && cp.fasterInParts(source)
	if !whole || faster || cp.unmatched.Load() {
		a, done := &attempts{}, false
		err := cp.Link().Do(ctx, func(ctx context.Context) (err error) { done, err = cp.conditions.compare(ctx, ch, a); return err })
		if done || err != nil {
			return a.made, err
		}
	}
	spoiled := false
	complete := func(id string, parts []store.Part) (err error) {
		if o, err = cp.uploader.completeOver(ctx, op, to, id, parts, source.Size, ours); ufs.Errno(err) == syscall.ENOENT {
			err, spoiled = cp.unsettled(ch), true // the upload is gone, not the source
		}
		return err
	}
	err = cp.copyOrResend(ctx, op, from, to.Name, source, func() (err error) {
		if inParts && source.Size <= mostTested { // also an empty one, which has no range to copy
			return cp.resend(ctx, op, from, to.Name, source, complete)
		}
		if !whole || faster {
			err = cp.copyParts(ctx, op, from, to.Name, source, complete)
			if !whole || err == nil || ufs.Errno(err) == syscall.EEXIST || ufs.Retryable(err) && !spoiled {
				return err
			}
		}
		o, err = cp.conditions.apply(ctx, ch)
		return err
	}, complete)
	return o, err
}

// Moved describes what an object of version v is at its new name.
func (cp *copier) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	const op = "rename"
	to, err := cp.enterTarget(ctx, op, to)
	if err != nil {
		return ufs.Info{}, err
	}
	info, ok, err := cp.lister.find(ctx, op, to)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case !ok:
		return ufs.Info{}, cp.failed(op, to, syscall.ENOENT, "")
	case info.Version == v:
		return info, nil
	case !info.Dir:
		o, err := cp.head(ctx, op, to)
		if err != nil {
			return ufs.Info{}, err
		}
		if cp.is(o, v) || stagedVersion(o.Size, o.Metadata[tokenKey]) == v {
			return cp.info(to, o), nil
		}
	}
	return ufs.Info{}, cp.failed(op, to, syscall.ESTALE, "the object changed")
}

// proveTwins reports whether the source of a pair, as it was listed, and its target have the same bytes. ENOENT says that one is gone.
func (cp *copier) proveTwins(ctx context.Context, op, from, to string, p pair) (bool, error) {
	if !p.taken || p.source.size != p.target.size {
		return false, nil
	}
	if cp.copies.take(p) || cp.twins(p.source.object(), p.target.object()) {
		return true, nil
	}
	target, err := cp.head(ctx, op, to+"/"+p.rest)
	if err != nil || cp.twins(p.source.object(), target) {
		return err == nil, err
	}
	source, err := cp.head(ctx, op, from+"/"+p.rest)
	return err == nil && source.ETag == p.source.etag && cp.twins(source, target), err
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
