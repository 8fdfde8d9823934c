package object

import (
	"context"
	"fmt"
	"hash/fnv"
	"iter"
	"syscall"

	"goosefs/ufs/object/store"
)

const repeatedPage = "the store gives the same page of its listing again"

// versions yields the versions and delete markers of a query.
func (u *UFS) versions(ctx context.Context, op, name string, q store.Query) iter.Seq2[store.Object, error] {
	return itemsOf(listPlainly(ctx, u.versionStream(op, name, q)))
}

func (u *UFS) versionStream(op, name string, q store.Query) rangeStream[store.Object] {
	return u.entryStream(op, name, func(ctx context.Context, token string) (store.Page, error) {
		q.Token = token
		return u.store.ListVersions(ctx, q)
	})
}

// entries yields the entries of all pages of versions or uploads.
func (u *UFS) entries(ctx context.Context, op, name string, list func(ctx context.Context, token string) (store.Page, error)) iter.Seq2[store.Object, error] {
	return itemsOf(listPlainly(ctx, u.entryStream(op, name, list)))
}

// entryStream returns the pages of versions or uploads. Each is retried by itself. A listing without progress fails.
func (u *UFS) entryStream(op, name string, list func(ctx context.Context, token string) (store.Page, error)) rangeStream[store.Object] {
	var seen seenPages
	token := ""
	return func(ctx context.Context) (rangePage[store.Object], error) {
		var page store.Page
		err := u.do(ctx, op, name, func(ctx context.Context) (err error) {
			page, err = list(ctx, token)
			return err
		})
		if err == nil && page.More && seen.repeatsPage(page) {
			err = u.failed(op, name, syscall.EIO, repeatedPage)
		}
		token = page.Next
		return rangePage[store.Object]{Items: page.Objects, Last: !page.More}, err
	}
}

func itemsOf(pages iter.Seq2[rangePage[store.Object], error]) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		for page, err := range pages {
			if err != nil {
				yield(store.Object{}, err)
				return
			}
			for _, o := range page.Items {
				if !yield(o, nil) {
					return
				}
			}
		}
	}
}

// position is a key, with the id of one of its versions or uploads.
type position struct{ key, id string }

// seenPages holds hashes of the markers and the contents of a listing's pages. The zero value is empty.
type seenPages map[uint64]bool

// repeats adds a marker or a page's entries, and reports whether they were added before.
func (s *seenPages) repeats(positions ...position) bool {
	hash := fnv.New64a()
	for _, p := range positions {
		fmt.Fprintf(hash, "%s\x00%s\x00", p.key, p.id)
	}
	if *s == nil {
		*s = seenPages{}
	}
	before := (*s)[hash.Sum64()]
	(*s)[hash.Sum64()] = true
	return before
}

// repeatsPage adds a page, and reports whether its token or its entries were added before.
func (s *seenPages) repeatsPage(page store.Page) bool {
	entries := make([]position, len(page.Objects))
	for i, o := range page.Objects {
		entries[i] = position{o.Key, o.VersionID + o.UploadID}
	}
	return s.repeats(position{key: page.Next}) || len(entries) > 1 && s.repeats(entries...)
}
