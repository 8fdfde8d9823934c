package object

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

var _ ufs.Pager = (*UFS)(nil)

// List yields the entries of a directory, page by page.
func (ls *lister) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return entriesOf(ls.ListPages(ctx, name, "", false))
}

// ListAll yields everything below a directory, each directory before what is in it. See [ufs.Flat].
func (ls *lister) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return entriesOf(ls.ListPages(ctx, name, "", true))
}

func entriesOf(pages iter.Seq2[ufs.ListPage, error]) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		for page, err := range pages {
			if err != nil {
				yield(ufs.Info{}, err)
				return
			}
			for _, info := range page.Entries {
				if !yield(info, nil) {
					return
				}
			}
		}
	}
}

// ListPages is List, or with flat ListAll, in pages and after a key. In a directory's listing, only directories come late.
func (ls *lister) ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ufs.ListPage, error] {
	return func(yield func(ufs.ListPage, error) bool) {
		name, err := ls.enter(ctx, "list", name)
		if err == nil && after != "" && !ls.startsAtKeys() {
			err = ls.failed("list", name, syscall.ENOTSUP, noStartKey)
		}
		if err == nil {
			err = ls.newFolderScan(name, after, flat, link.PriorityOf(ctx)).run(ctx, func(page ufs.ListPage) bool { return yield(page, nil) })
		}
		if err != nil {
			yield(ufs.ListPage{}, err)
		}
	}
}

// folderScan makes pages of entries from the keys below a directory.
type folderScan struct {
	lister  *lister
	name    string
	q       query
	marks   markScan
	entries collation
	ready   []ufs.Info // entries that are not in a page yet
}

func (ls *lister) newFolderScan(name, after string, flat bool, p link.Priority) *folderScan {
	ahead := p != link.Prefetch // nobody waits for the refresh, so it is worth no further request
	s := &folderScan{lister: ls, name: name, q: query{prefix: ls.folder(name), flat: flat, ahead: ahead}, marks: markScan{lister: ls, began: time.Now()}}
	if after == "" {
		s.marks.enter(s.q.prefix)
	} else {
		s.q.after = s.q.prefix + after
	}
	s.entries = collation{bucket: ls.bucket, prefix: s.q.prefix, yield: func(info ufs.Info) {
		if flat && info.Dir && info.Name+"/" > after {
			s.marks.enter(s.q.prefix + info.Name + "/")
		}
		s.ready = append(s.ready, info)
	}}
	return s
}

func (s *folderScan) run(ctx context.Context, yield func(ufs.ListPage) bool) error {
	const op = "list"
	ls, identified, usable := s.lister, s.q, byKey|byTree
	if ls.opt.Versioned {
		usable = byKey
	}
	exists := s.name == "" || s.q.after != ""
	for batch, err := range ls.scan(ctx, op, s.name, s.q, usable) {
		if err == nil && ls.opt.Versioned && len(batch.Items) > 0 {
			err = ls.identify(ctx, op, s.name, identified, batch.Items)
			identified.after = identified.behind(batch.Items[len(batch.Items)-1].key)
		}
		if err != nil {
			return err
		}
		exists = exists || len(batch.Items) > 0
		for keys := batch.Items; len(keys) > 0; {
			n := min(len(keys), mostKeys)
			s.add(keys[:n])
			if keys = keys[n:]; len(keys) == 0 && batch.Last {
				break
			}
			entries, err := s.takePage(ctx)
			if err != nil || !yield(ufs.ListPage{Entries: entries}) {
				return err
			}
		}
	}
	s.marks.pass("")
	if !exists {
		if o, err := ls.folderMarker(ctx, op, s.name); o.Key == "" {
			return cmp.Or(err, ls.failed(op, s.name, syscall.ENOENT, ""))
		}
	}
	s.entries.release("")
	yield(ufs.ListPage{Entries: s.ready, Last: true})
	return nil
}

func (s *folderScan) add(keys []listed) {
	s.ready = slices.Grow(s.ready, len(keys))
	for _, l := range keys {
		o := l.object()
		s.marks.pass(o.Key)
		s.entries.add(o)
		s.marks.add(o)
	}
}

// takePage returns the entries of a page that is not the last. In a directory, those behind a waiting object stay for the next one. If
// they would fill half of it, a request finds out whether the object is shown.
func (s *folderScan) takePage(ctx context.Context) (page []ufs.Info, err error) {
	var behind []ufs.Info
	for !s.q.flat && len(s.entries.waiting) > 0 {
		object := s.entries.waiting[0].Name
		isBehind := func(info ufs.Info) bool { return strings.HasPrefix(info.Name, object) }
		if first := slices.IndexFunc(s.ready, isBehind); first < 0 || len(s.ready)-first < mostKeys/2 {
			if first >= 0 {
				s.ready, behind = s.ready[:first:first], slices.Clone(s.ready[first:])
			}
			break
		}
		hidden, err := s.lister.holdsKeys(ctx, "list", s.name, s.q.prefix+object+"/")
		if err != nil {
			return nil, err
		}
		s.entries.settle(0, hidden)
	}
	page, s.ready = s.ready, behind
	return page, nil
}

// Hadoop's older clients and Amazon's EMR mark a directory "d" by an empty object "d_$folder$" beside it. Such a folder marker is shown
// as its directory, and goes with it. goosefs makes one only where a store takes no other marker.

const folderSuffix = store.FolderSuffix

// folderOf is the key of the directory that an object marks, without a slash; ok says whether it is a folder marker.
func folderOf(o store.Object) (key string, ok bool) {
	key, ok = strings.CutSuffix(o.Key, folderSuffix)
	return key, ok && o.Size == 0 && ufs.ValidElement(ufs.Base(key))
}

// folderKey is the key that the folder marker of a directory would have.
func (b *bucket) folderKey(name string) string { return b.key(name) + folderSuffix }

// folderMarker looks for the folder marker of a directory. It has no Key if there is none.
func (ls *lister) folderMarker(ctx context.Context, op, name string) (store.Object, error) {
	keys, _, _, err := ls.page(ctx, op, name, query{prefix: ls.folderKey(name), most: 16})
	for _, o := range keys {
		if key, ok := folderOf(o); ok && key == ls.key(name) {
			return o, nil
		}
	}
	return store.Object{}, err
}
