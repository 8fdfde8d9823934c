package metasync

import (
	"context"
	"slices"
	"unicode/utf8"

	"goosefs/metastore"
)

// KeyReader reads a directory in the order of a bucket's keys, and asks the source only for the part that is read.
type KeyReader struct {
	sync   *Syncer
	reader reader
	known  coverage
}

// OpenKeys begins to read the directory p at a key. continued says that an earlier call has read the keys before it.
// It returns no reader if p is no directory.
func (l *Syncer) OpenKeys(ctx context.Context, p, from string, max MaxAge, continued bool) (*KeyReader, error) {
	r, err := l.statForListing(ctx, p, max)
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return nil, err
	}
	if !continued {
		l.disordered.Delete(r.Inode.ID)
	} else if r.Inode.ChildrenLoaded && r.Inode.Children < listPage/2 { // the earlier call has compared all of it
		max = min(max, AnyAge)
	}
	k := &KeyReader{sync: l, reader: reader{max: max, after: keyBefore(from), continued: continued, walks: !continued}}
	if k.known, err = l.reach(ctx, r, k.reader); err != nil || k.Dir().Inode == nil || !k.Dir().Inode.Dir {
		return nil, err
	}
	return k, l.checkOrder(k.Dir(), continued)
}

// keyBefore returns a valid key such that hardly any lies between it and from.
func keyBefore(from string) string {
	last, size := utf8.DecodeLastRuneInString(from)
	before := from[:len(from)-size]
	switch {
	case !utf8.ValidString(before):
		return keyBefore(before)
	case last == utf8.RuneError || last <= ' ' || !utf8.ValidRune(last-1):
		return before
	}
	return before + string(last-1) + string(utf8.MaxRune)
}

// Dir returns the directory.
func (k *KeyReader) Dir() metastore.Resolution { return k.known.dir }

// Omitted describes the entries that are not shown, as far as the directory has been listed.
func (k *KeyReader) Omitted() string {
	if k.known.load != nil {
		return k.known.omitted
	}
	return string(k.Dir().Inode.Xattr[omittedXattr])
}

// Children is [metastore.Store.ListByKey]. It may return fewer than limit, but none only at the end.
func (k *KeyReader) Children(ctx context.Context, from string, limit int) ([]*metastore.Inode, error) {
	for dir := k.Dir(); ; {
		page, err := k.sync.store.ListByKey(dir.Inode.ID, from, limit)
		if err != nil || k.known.done {
			return page, err
		}
		if page = slices.DeleteFunc(page, func(n *metastore.Inode) bool { return n.Key() > k.known.upTo }); len(page) > 0 {
			return page, nil
		}
		k.reader.after, k.reader.continued, k.reader.walks = max(k.known.upTo, keyBefore(from)), true, false
		next, err := k.sync.reach(ctx, dir, k.reader)
		if err == nil {
			err = k.sync.checkOrder(dir, true)
		}
		if err != nil {
			return nil, err
		}
		next.dir = dir
		k.known = next
		k.known.readAhead()
	}
}
