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
	"goosefs/ufs/internal/store"
)

// No store says in which order it lists. A listing is passed on page by page while the store has kept an order that the caller can use.
// Once the store has broken it, the mount reads its listings to their end and sorts them.

// trialKeys is how many keys of a tree must have come in order before the first is passed on. Its reader takes a directory for
// complete when the keys leave it, so a break that comes later fails the listing.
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

// scan yields all keys of a query in batches, each key once. A batch is valid until the next one. The keys of a flat query are in one
// of the usable orders, of which byKey must be one. Those of a directory are so within each batch.
func (u *UFS) scan(ctx context.Context, op, name string, q query, usable orders) iter.Seq2[[]listed, error] {
	return func(yield func([]listed, error) bool) {
		trial := mostKeys
		if q.flat {
			trial = trialKeys
		}
		var held []listed
		kept, seq := u.keeps(usable), sequence{flat: q.flat}
		passed := "" // the last key that was yielded
		// rclone repeats the common prefixes of its first page on each later one.
		first := map[string]bool{}
		for next, more := q, true; more; {
			page, after, goesOn, err := u.page(ctx, op, name, next)
			if err != nil {
				yield(nil, err)
				return
			}
			isFirst := next.token == ""
			next, more, next.room = after, goesOn, page
			broken := seq.add(page)
			u.broken.Or(uint32(broken))
			if kept &^= broken; kept == 0 && q.flat && passed != "" {
				text := "the store lists in an unexpected order: try again, and the listing will be sorted first"
				yield(nil, &fs.PathError{Op: op, Path: u.path(name), Err: &ufs.Reason{Errno: syscall.EIO, Text: text, Temporary: true}})
				return
			}
			for _, o := range page {
				if o.Key == passed || first[o.Key] || !strings.HasPrefix(o.Key, q.prefix) {
					continue
				}
				if held = append(held, listedOf(o)); isFirst && more && !q.flat && strings.HasSuffix(o.Key, "/") {
					first[o.Key] = true
				}
			}
			if len(held) == 0 || more && (kept == 0 || passed == "" && len(held) < trial) {
				continue
			}
			if kept == 0 || !q.flat {
				slices.SortFunc(held, func(a, b listed) int { return strings.Compare(a.key, b.key) })
			}
			held = slices.CompactFunc(held, func(a, b listed) bool { return a.key == b.key })
			if passed = held[len(held)-1].key; !yield(held, nil) {
				return
			}
			held = held[:0]
		}
	}
}

// keys yields all keys with a prefix, in their order.
func (u *UFS) keys(ctx context.Context, op, name, prefix string) iter.Seq2[store.Object, error] {
	return u.confirmedKeys(ctx, op, name, prefix, false)
}

// confirmedKeys is keys. With confirm, a HEAD confirms each key if the store lists late.
func (u *UFS) confirmedKeys(ctx context.Context, op, name, prefix string, confirm bool) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		for batch, err := range u.scan(ctx, op, name, query{prefix: prefix, flat: true, confirm: confirm && u.ListsLate()}, byKey) {
			if err != nil {
				yield(store.Object{}, err)
				return
			}
			for _, l := range batch {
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
