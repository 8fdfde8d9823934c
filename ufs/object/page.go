package object

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs/object/store"
)

// mostKeys is how many keys a store lists at once.
const mostKeys = store.MaxKeys

// query asks for the keys with a prefix.
type query struct {
	prefix string
	after  string // only keys behind this one, if the store lists by key
	flat   bool   // all keys; else those that continue behind the next slash count as one, which ends in it
	most   int    // in one page; 0: mostKeys

	ahead      bool        // pages may be requested before they are wanted, and in several ranges
	mayBeEmpty bool        // a page without keys is returned, too
	confirm    bool        // a HEAD has to confirm each entry
	correction *correction // nil: the listing has not begun

	token       string // where the page begins, in the store's words; "": at the beginning, or behind after
	afterListed bool   // after is from an earlier page. Otherwise it may be made up
	seen        seenPages

	room []store.Object // for the answer; may be nil
}

// page asks for the next keys. They are in the store's order, perhaps objects before common prefixes, and there are none only at the end.
// next is the query for the rest; more says whether there may be any.
//
// After a key that does not exist, some releases of MinIO read one key too many, and may return a token that lies behind it. So the second
// page of a listing that began at a key begins at the last key of the first. Later pages go by token, which stores serve faster.
func (u *UFS) page(ctx context.Context, op, name string, q query) (found []store.Object, next query, more bool, err error) {
	if q.correction == nil {
		q.correction = &correction{revision: u.recent.revision(), added: map[string]bool{}}
	}
	for {
		found, q.token, more, err = u.onePage(ctx, op, name, q)
		found = slices.DeleteFunc(found, q.startsIn)
		listed, last := len(found), ""
		if q.after != "" && !q.afterListed && u.startsAtKeys() {
			last = q.lastKey(found, u.keeps(byKey|byTree))
		}
		repeated := more && listed > 1 && q.seen.repeats(position{key: found[0].Key}, position{key: found[listed-1].Key})
		if err == nil {
			found, err = u.correct(ctx, op, name, q, found, more)
		}
		if err != nil || !more {
			return found, q, false, err
		}
		if listed > 0 && len(found) == 0 { // all were gone, and many more may be
			q.most = min(16*q.most, mostKeys)
		}
		if last != "" {
			q.after, q.afterListed, q.token = last, true, ""
		} else if q.token == "" || repeated || q.seen.repeats(position{key: q.token}) {
			return nil, q, false, u.failed(op, name, syscall.EIO, repeatedPage)
		}
		if len(found) > 0 || q.mayBeEmpty {
			return found, q, true, nil
		}
	}
}

// startsIn reports whether an entry is a directory that q.after is in. A store repeats those.
func (q query) startsIn(o store.Object) bool {
	return strings.HasSuffix(o.Key, "/") && strings.HasPrefix(q.after, o.Key)
}

// lastKey returns the entry at which a page ends, in a store that may have any of some orders. It returns "" if that depends on the order,
// or if the page has not got beyond q.after.
func (q query) lastKey(page []store.Object, possible orders) (last string) {
	seq := sequence{flat: q.flat, last: [2]string{q.after, q.after}}
	possible &^= seq.add(page)
	for i, highest := range seq.last {
		if possible&(1<<i) == 0 {
			continue
		}
		if highest == q.after || last != "" && last != highest {
			return ""
		}
		last = highest
	}
	return last
}

// onePage is one request of a listing. token is where the next one begins.
func (u *UFS) onePage(ctx context.Context, op, name string, q query) (found []store.Object, token string, more bool, err error) {
	list := store.Query{Prefix: q.prefix, StartAfter: q.after, Flat: q.flat, Limit: q.most, Token: q.token, Buffer: q.room}
	var page store.Page
	err = u.do(ctx, op, name, func(ctx context.Context) (err error) {
		page, err = u.store.List(ctx, list)
		return err
	})
	u.noteServer(page.Server)
	return page.Objects, page.Next, page.More, err
}

// holdsKeys says whether any key has a prefix.
func (u *UFS) holdsKeys(ctx context.Context, op, name, prefix string) (bool, error) {
	keys, _, _, err := u.page(ctx, op, name, query{prefix: prefix, flat: true, most: 1})
	return len(keys) > 0, err
}
