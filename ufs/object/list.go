package object

import (
	"cmp"
	"context"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

var _ ufs.Pager = (*UFS)(nil)

// List yields the entries of a directory, page by page.
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return entriesOf(u.ListPages(ctx, name, "", false))
}

// ListAll yields everything below a directory, each directory before what is in it. See [ufs.Flat].
func (u *UFS) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return entriesOf(u.ListPages(ctx, name, "", true))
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
func (u *UFS) ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ufs.ListPage, error] {
	return func(yield func(ufs.ListPage, error) bool) {
		name, err := u.enter(ctx, "list", name)
		if err == nil && after != "" && !u.startsAtKeys() {
			err = u.failed("list", name, syscall.ENOTSUP, noStartKey)
		}
		if err == nil {
			err = u.newFolderScan(name, after, flat, link.PriorityOf(ctx)).run(ctx, func(page ufs.ListPage) bool { return yield(page, nil) })
		}
		if err != nil {
			yield(ufs.ListPage{}, err)
		}
	}
}

// folderScan makes pages of entries from the keys below a directory.
type folderScan struct {
	u       *UFS
	name    string
	q       query
	marks   markScan
	entries collation
	ready   []ufs.Info // entries that are not in a page yet
}

func (u *UFS) newFolderScan(name, after string, flat bool, p link.Priority) *folderScan {
	ahead := p != link.Prefetch // nobody waits for the refresh, so it is worth no further request
	s := &folderScan{u: u, name: name, q: query{prefix: u.folder(name), flat: flat, ahead: ahead}, marks: markScan{u: u, began: time.Now()}}
	if after == "" {
		s.marks.enter(s.q.prefix)
	} else {
		s.q.after = s.q.prefix + after
	}
	s.entries = collation{u: u, prefix: s.q.prefix, yield: func(info ufs.Info) {
		if flat && info.Dir && info.Name+"/" > after {
			s.marks.enter(s.q.prefix + info.Name + "/")
		}
		s.ready = append(s.ready, info)
	}}
	return s
}

func (s *folderScan) run(ctx context.Context, yield func(ufs.ListPage) bool) error {
	const op = "list"
	u, identified, usable := s.u, s.q, byKey|byTree
	if u.opt.Versioned {
		usable = byKey
	}
	exists := s.name == "" || s.q.after != ""
	for batch, err := range u.scan(ctx, op, s.name, s.q, usable) {
		if err == nil && u.opt.Versioned && len(batch.Items) > 0 {
			err = u.identify(ctx, op, s.name, identified, batch.Items)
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
		if o, err := u.folderMarker(ctx, op, s.name); o.Key == "" {
			return cmp.Or(err, u.failed(op, s.name, syscall.ENOENT, ""))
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
		hidden, err := s.u.holdsKeys(ctx, "list", s.name, s.q.prefix+object+"/")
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
func (u *UFS) folderKey(name string) string { return u.key(name) + folderSuffix }

// folderMarker looks for the folder marker of a directory. It has no Key if there is none.
func (u *UFS) folderMarker(ctx context.Context, op, name string) (store.Object, error) {
	keys, _, _, err := u.page(ctx, op, name, query{prefix: u.folderKey(name), most: 16})
	for _, o := range keys {
		if key, ok := folderOf(o); ok && key == u.key(name) {
			return o, nil
		}
	}
	return store.Object{}, err
}

// removeFolderMarker removes the folder marker of a directory, if it has one.
func (u *UFS) removeFolderMarker(ctx context.Context, op, name string) error {
	o, err := u.folderMarker(ctx, op, name)
	if o.Key == "" {
		return err
	}
	return u.removeKeys(ctx, op, []store.Object{o})
}

// MinIO keeps no versions of keys that end in a slash. Release 0.5 wrote the metadata of a marker that it removed there to a tombstone: a
// hidden key in the mount's root, which it deleted at once. Each makes listings of that root dearer until its version expires, so none is
// written any more. Those that exist still give the past its empty directories and modes.
const (
	tombstonePrefix = ".goosefs-removed-"
	markerKeyKey    = "Goosefs-Marker"      // in a tombstone's metadata: the marker's key below the tombstone's directory, escaped
	markerTimeKey   = "Goosefs-Marker-Time" // and when it was written, in seconds
)

// addTombstones adds the markers of a tree that were removed after the instant. Mounts above the tree may have done that, too.
func (u *UFS) addTombstones(ctx context.Context, dir string, then past) error {
	prefix := u.folder(dir)
	for end := range prefix {
		if end == 0 || prefix[end-1] == '/' {
			if err := u.eachVersion(ctx, dir, prefix[:end]+tombstonePrefix, then.add); err != nil && !ufs.Refused(err) {
				return err
			}
		}
	}
	var tombstones []listed
	for key, next := range then.next {
		if isTombstone(key) {
			tombstones = append(tombstones, next)
		}
	}
	var mu sync.Mutex
	return inParallel(ctx, u, tombstones, func(ctx context.Context, tombstone listed) error {
		o, err := u.headVersion(ctx, dir, tombstone)
		if err != nil && !unreadable(err) {
			return err
		}
		marker, _ := url.QueryUnescape(o.Metadata[markerKeyKey])
		key := strings.TrimSuffix(tombstone.key, ufs.Base(tombstone.key)) + marker
		written, err := strconv.ParseInt(o.Metadata[markerTimeKey], 10, 64)
		if err != nil || !strings.HasPrefix(key, prefix) || !strings.HasSuffix(key, "/") {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if then.noteNext(key, tombstone); written <= then.at.Unix() {
			then.keys[key] = pastKey{listed: tombstone}
		}
		return nil
	})
}

func isTombstone(key string) bool {
	return strings.HasPrefix(ufs.Base(key), tombstonePrefix) && ufs.IsStaged(ufs.Base(key))
}

// This file carries out the pending removals that journal formats up to 7 have stored.

// RemoveTree removes a directory with what is in it. See [ufs.Trees].
func (u *UFS) RemoveTree(ctx context.Context, name string, newest time.Time, hidden bool, next func(done int) error) error {
	const op = "remove"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if err := next(0); err != nil {
		return err
	}
	r := &removals{u: u, ctx: ctx, op: op, dir: name, next: next}
	for o, err := range u.removable(ctx, op, name, hidden) {
		if err == nil && (newest.IsZero() || !o.LastModified.Truncate(time.Second).After(newest)) {
			err = r.add(o.Key)
		}
		if err != nil {
			return err
		}
	}
	if err := r.flush(); err != nil {
		return err
	}
	if _, err := u.removeMarkers(ctx, op, name, r, true); err != nil {
		return err
	}
	if err := u.removeFolderMarker(ctx, op, name); err != nil {
		return err
	}
	return u.keepParent(ctx, op, name)
}

// removable yields the objects of a directory; unless hidden, only those that a listing shows.
func (u *UFS) removable(ctx context.Context, op, name string, hidden bool) iter.Seq2[store.Object, error] {
	folder := u.folder(name)
	return func(yield func(store.Object, error) bool) {
		if hidden {
			for o, err := range u.keys(ctx, op, name, folder) {
				if (err != nil || !strings.HasSuffix(o.Key, "/")) && !yield(o, err) {
					return
				}
			}
			return
		}
		for info, err := range u.ListAll(ctx, name) {
			if ufs.Errno(err) == syscall.ENOENT {
				return
			}
			if (err != nil || !info.Dir && info.Omitted == nil) && !yield(store.Object{Key: folder + info.Name, LastModified: info.ModTime}, err) {
				return
			}
		}
	}
}
