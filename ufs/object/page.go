package object

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"github.com/minio/minio-go/v7"
)

// mostKeys is how many keys a store lists at once.
const mostKeys = 1000

// query asks for the keys with a prefix.
type query struct {
	prefix string
	after  string // only keys behind this one
	flat   bool   // all keys; else those that continue behind the next slash count as one, which ends in it
	most   int    // in one page; 0: mostKeys

	room []minio.ObjectInfo // for the answer; may be nil
}

// page asks for one page of keys, in their order. next is the query for those behind it; more says whether there are any.
func (u *UFS) page(ctx context.Context, op, name string, q query) (found []minio.ObjectInfo, next query, more bool, err error) {
	owner := false
	list := minio.ListObjectsOptions{
		Prefix: q.prefix, StartAfter: q.after, Recursive: q.flat, MaxKeys: q.most, UseV1: u.opt.ListV1, FetchOwner: &owner,
	}
	if q.most == 0 {
		list.MaxKeys = mostKeys
	}
	next, found = q, q.room
	err = u.do(ctx, op, name, func(ctx context.Context, c *call) error {
		first, cancel := context.WithCancel(ctx)
		defer cancel()
		c.onePage = cancel
		found, more, next.after = found[:0], false, q.after
		for o := range u.store.ListObjectsIter(first, u.opt.Bucket, list) {
			if c.pages > 1 {
				break
			}
			if o.Err != nil {
				return o.Err
			}
			next.after = max(next.after, o.Key)
			found = append(found, o)
		}
		more = c.pages > 1
		return ctx.Err()
	})
	if err == nil && more && next.after == q.after {
		err = u.failed(op, name, syscall.EIO, "the store gives the same page of its listing again")
	}
	if !q.flat && next.after != q.prefix && strings.HasSuffix(next.after, "/") {
		next.after += string(rune(0x10ffff)) // behind everything in that directory
	}
	slices.SortStableFunc(found, func(a, b minio.ObjectInfo) int { return strings.Compare(a.Key, b.Key) })
	return found, next, more, err
}

// identify finds the ids of the versions of a page's objects. The listing of versions alone would not do: it has directories
// in which everything was removed.
func (u *UFS) identify(ctx context.Context, op, name string, q query, found []minio.ObjectInfo) error {
	at := map[string]int{}
	last := ""
	for i, o := range found {
		if !strings.HasSuffix(o.Key, "/") {
			at[o.Key], last = i, o.Key
		}
	}
	if last == "" {
		return nil
	}
	return u.do(ctx, op, name, func(ctx context.Context, _ *call) error {
		list := minio.ListObjectsOptions{Prefix: q.prefix, StartAfter: q.after, Recursive: q.flat, MaxKeys: mostKeys, WithVersions: true}
		left := len(at)
		for o := range u.store.ListObjectsIter(ctx, u.opt.Bucket, list) {
			if o.Err != nil {
				return o.Err
			}
			i, wanted := at[o.Key]
			if wanted && o.IsLatest && !o.IsDeleteMarker {
				found[i] = o
				left--
			}
			if left == 0 || o.Key > last && !o.IsDeleteMarker && !strings.HasSuffix(o.Key, "/") { // some stores list those marks first
				break
			}
		}
		return ctx.Err()
	})
}
