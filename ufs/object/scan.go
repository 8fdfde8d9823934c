package object

import (
	"context"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// No store says in which order it lists. A listing is passed on page by page while the store has kept an order that the caller can use.
// Once the store has broken it, the mount reads its listings to their end and sorts them.

// trialKeys is how many keys of a tree must have come in order before the first is passed on. Its reader takes a directory for
// complete when the keys leave it, so a break that comes later fails the listing. A listing that begins at a key has no trial:
// a store without an order fails that at its first page.
const trialKeys = 50 * mostKeys

// listed is what a listing says of a key, in a third of the bytes of a [store.Object].
type listed struct {
	key, etag, id, class string
	size                 int64
	modified             time.Time
}

func listedOf(o store.Object) listed {
	return listed{key: o.Key, etag: o.ETag, id: o.VersionID, class: o.StorageClass, size: o.Size, modified: o.LastModified}
}

func (l listed) object() store.Object {
	return store.Object{Key: l.key, ETag: l.etag, VersionID: l.id, StorageClass: l.class, Size: l.size, LastModified: l.modified}
}

// keeps is those of some orders that the store has never broken.
func (u *UFS) keeps(some orders) orders { return some &^ orders(u.broken.Load()) }

// batch is some keys of a listing. Only the last may be empty.
type batch = rangePage[listed]

// scan yields all keys of a query in batches, each key once. The keys of a flat query are in one of the usable orders, of which byKey must
// be one. Those of a directory are so within each batch.
func (u *UFS) scan(ctx context.Context, op, name string, q query, usable orders) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		trial := 1
		if q.flat && q.after == "" {
			trial = trialKeys
		}
		var held []listed
		passed := "" // the last key that was yielded
		// rclone repeats the common prefixes of its first page on each later one.
		var first map[string]bool
		for page, err := range u.pages(ctx, op, name, q) {
			if err != nil {
				yield(batch{}, err)
				return
			}
			ordered := u.keeps(usable) != 0
			if !ordered && q.flat && passed != "" {
				text := "the store lists in an unexpected order: try again, and the listing will be sorted first"
				yield(batch{}, &fs.PathError{Op: op, Path: u.path(name), Err: &ufs.Reason{Errno: syscall.EIO, Text: text, Temporary: true}})
				return
			}
			if q.after != "" && (!ordered || passed == "" && len(page.Items) > 0 && page.Items[0].key <= q.after) {
				yield(batch{}, u.failed(op, name, syscall.ENOTSUP, noStartKey))
				return
			}
			for _, l := range page.Items {
				if l.key != passed && !first[l.key] && strings.HasPrefix(l.key, q.prefix) {
					held = append(held, l)
				}
			}
			if first == nil && !page.Last && !q.flat {
				first = commonPrefixes(held)
			}
			if !page.Last && (len(held) == 0 || !ordered || passed == "" && len(held) < trial) {
				continue
			}
			if !ordered {
				slices.SortFunc(held, compareKeys)
			}
			if held = slices.CompactFunc(held, func(a, b listed) bool { return a.key == b.key }); len(held) > 0 {
				passed = held[len(held)-1].key
			}
			if !yield(batch{Items: held, Last: page.Last}, nil) {
				return
			}
			held = nil
		}
	}
}

const noStartKey = "the store cannot begin a listing at a key"

func compareKeys(a, b listed) int { return strings.Compare(a.key, b.key) }

func commonPrefixes(keys []listed) map[string]bool {
	common := map[string]bool{}
	for _, l := range keys {
		if strings.HasSuffix(l.key, "/") {
			common[l.key] = true
		}
	}
	return common
}

// pages yields the pages of a query. Those of a directory are sorted by key.
func (u *UFS) pages(ctx context.Context, op, name string, q query) iter.Seq2[batch, error] {
	open := func(after string) rangeStream[listed] {
		q, seq := q, sequence{flat: q.flat}
		q.after = max(q.after, after)
		return func(ctx context.Context) (batch, error) {
			found, next, more, err := u.page(ctx, op, name, q)
			q = next
			q.room = found
			u.broken.Or(uint32(seq.add(found)))
			keys := make([]listed, 0, len(found))
			for _, o := range found {
				keys = append(keys, listedOf(o))
			}
			if !q.flat {
				slices.SortFunc(keys, compareKeys)
			}
			return batch{Items: keys, Last: !more}, err
		}
	}
	if !q.ahead {
		return listPlainly(ctx, open(""))
	}
	return listInRanges(ctx, rangeSource[listed]{Open: open, Key: func(l listed) string { return l.key }, Splits: u.splits})
}

// startsAtKeys reports whether a listing can begin after any key, as far as is known.
func (u *UFS) startsAtKeys() bool { return !u.opt.OpaqueMarkers && u.keeps(byKey|byTree) != 0 }

// splits reports whether a long listing can be read in several ranges.
func (u *UFS) splits() bool { return u.startsAtKeys() && u.keeps(byKey) != 0 }

// keys yields all keys with a prefix, in their order. No page is older than its reader's wish for it, so a change can rely on it.
func (u *UFS) keys(ctx context.Context, op, name, prefix string) iter.Seq2[store.Object, error] {
	return u.confirmedKeys(ctx, op, name, prefix, false)
}

// confirmedKeys is keys. With confirm, a HEAD confirms each key if the store lists late.
func (u *UFS) confirmedKeys(ctx context.Context, op, name, prefix string, confirm bool) iter.Seq2[store.Object, error] {
	return u.objects(ctx, op, name, query{prefix: prefix, flat: true, confirm: confirm && u.ListsLate()})
}

// objects yields the keys of a flat query, in their order.
func (u *UFS) objects(ctx context.Context, op, name string, q query) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		for batch, err := range u.scan(ctx, op, name, q, byKey) {
			if err != nil {
				yield(store.Object{}, err)
				return
			}
			for _, l := range batch.Items {
				if !yield(l.object(), nil) {
					return
				}
			}
		}
	}
}

// identify finds the ids of the versions of a batch's objects, which are sorted by key and come behind q.after. The listing of versions
// alone would not do: it has directories in which everything was removed.
func (u *UFS) identify(ctx context.Context, op, name string, q query, batch []listed) error {
	at := map[string]int{}
	last := ""
	for i, l := range batch {
		if !strings.HasSuffix(l.key, "/") {
			at[l.key], last = i, l.key
		}
	}
	if last == "" {
		return nil
	}
	list := store.Query{Prefix: q.prefix, Flat: q.flat}
	sorted := u.keeps(byKey) != 0
	if sorted {
		list.StartAfter = q.after
	}
	left := len(at)
	for o, err := range u.versions(ctx, op, name, list) {
		if err != nil {
			return err
		}
		i, wanted := at[o.Key]
		if wanted && o.IsLatest && !o.IsDeleteMarker {
			batch[i] = listedOf(o)
			left--
		}
		if left == 0 || sorted && o.Key > last && !o.IsDeleteMarker && !strings.HasSuffix(o.Key, "/") { // some stores list those marks first
			break
		}
	}
	return nil
}

// behind is where a listing goes on after a key or a common prefix.
func (q query) behind(key string) string {
	if !q.flat && key != q.prefix && strings.HasSuffix(key, "/") {
		return key + string(rune(0x10ffff))
	}
	return key
}
