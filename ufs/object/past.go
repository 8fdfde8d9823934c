package object

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// past is the keys of a bucket at an instant, as its versions and delete markers show them. It takes them in any order, except that of
// two with the same key and time the newer one comes first, or is the latest.
type past struct {
	at   time.Time
	keys map[string]pastKey
	next map[string]listed // the first version after the instant, of tombstones and of markers without versions

	completed map[string]time.Time // what completion notes say, by [completionOf]
}

func newPast(at time.Time) past {
	return past{at, map[string]pastKey{}, map[string]listed{}, map[string]time.Time{}}
}

func (p past) noteNext(key string, version listed) {
	if other, known := p.next[key]; !known || version.modified.Before(other.modified) {
		p.next[key] = version
	}
}

type pastKey struct {
	listed       // the last version or delete marker up to the instant; no key: there is none
	deleted bool // it is a delete marker, or had ended by then
	current bool // it still is the latest
	dated   bool // the listing shows until when it was current.
}

func (k pastKey) exists() bool { return k.key != "" && !k.deleted }

func (p past) add(o store.Object) {
	if of, at, is := parseCompletion(o.Key); is {
		p.completed[of] = at
		return
	}
	k := p.keys[o.Key]
	later := o.LastModified.After(p.at)
	if later && !o.IsDeleteMarker && (isTombstone(o.Key) || strings.HasSuffix(o.Key, "/") && o.VersionID == nullID) {
		p.noteNext(o.Key, listedOf(o))
	}
	if isTombstone(o.Key) {
		return
	}
	if !later && (k.key == "" || o.IsLatest || o.LastModified.After(k.modified)) {
		k.listed, k.deleted, k.current = listedOf(o), o.IsDeleteMarker || !o.Ended.IsZero() && !o.Ended.After(p.at), o.IsLatest
	}
	k.dated = k.dated || later || o.IsLatest || !o.Ended.IsZero()
	p.keys[o.Key] = k
}

// eachVersion lists the versions and delete markers with a prefix.
func (u *UFS) eachVersion(ctx context.Context, name, prefix string, do func(store.Object)) error {
	return u.listVersions(ctx, name, prefix, true, do)
}

// eachVersionOf is eachVersion for the key of one file.
func (u *UFS) eachVersionOf(ctx context.Context, name string, do func(store.Object)) error {
	return u.listVersions(ctx, name, u.key(name), false, func(o store.Object) {
		if o.Key == u.key(name) {
			do(o)
		}
	})
}

func (u *UFS) listVersions(ctx context.Context, name, prefix string, recursive bool, do func(store.Object)) error {
	for o, err := range u.versions(ctx, "list", name, store.Query{Prefix: prefix, Flat: recursive}) {
		if err != nil {
			return err
		}
		if strings.HasPrefix(o.Key, prefix) {
			do(o)
		}
	}
	return nil
}

// versionWithID names a version by its id, whether or not the mount reads by ids.
func (u *UFS) versionWithID(l listed) ufs.Version {
	p := u.pinOf(l.object())
	p.id = l.id
	return p.version()
}

// StatDeleted describes the newest version that the store keeps of an object that has been deleted.
func (u *UFS) StatDeleted(ctx context.Context, name string) (ufs.Info, error) {
	name, err := u.enterTarget(ctx, "stat", name)
	if err != nil {
		return ufs.Info{}, err
	}
	var newest listed
	err = u.eachVersionOf(ctx, name, func(o store.Object) {
		if !o.IsDeleteMarker && (newest.key == "" || o.LastModified.After(newest.modified)) {
			newest = listedOf(o)
		}
	})
	if err == nil && newest.key == "" {
		err = u.failed("stat", name, syscall.ENOENT, "")
	}
	return ufs.Info{Name: ufs.Base(name), Size: newest.size, Version: u.versionWithID(newest)}, err
}

// ListAt returns a directory and all that was below it at an instant of the store's clock, with attributes and lasting versions. Names
// are paths below the directory, and each comes after its parent. There are none if the directory did not exist.
// undated are the files that were deleted at a time that the store does not tell, so perhaps before the instant.
func (u *UFS) ListAt(ctx context.Context, dir string, at time.Time) (entries []ufs.Info, undated []string, err error) {
	if dir, err = u.enter(ctx, "list", dir); err != nil {
		return nil, nil, err
	}
	if u.opt.UndatedDeletions {
		return nil, nil, u.failed("list", dir, syscall.ENOTSUP, "Azure does not record when a blob was deleted, so its past cannot be told: make snapshots beforehand")
	}
	switch versioning, err := u.versioning(ctx, dir); {
	case err != nil:
		return nil, nil, err
	case !versioning.Configured:
		return nil, nil, u.failed("list", dir, syscall.ENOTSUP, "the bucket has no versioning, so it keeps no past")
	case u.redates.Load():
		return nil, nil, u.failed("list", dir, syscall.ENOTSUP, "versitygw gives a version a new time when it is replaced, so its past cannot be told")
	case !versioning.Enabled:
		return nil, nil, u.failed("list", dir, syscall.ENOTSUP, "the bucket's versioning is suspended, so the next write may destroy a version: enable it")
	}
	then, prefix := newPast(at), u.folder(dir)
	if err := u.eachVersion(ctx, dir, prefix, then.add); err != nil {
		return nil, nil, err
	}
	if err := u.dropUnfinished(ctx, then); err != nil {
		return nil, nil, err
	}
	if err := u.addTombstones(ctx, dir, then); err != nil {
		return nil, nil, err
	}
	if maps.DeleteFunc(then.keys, func(_ string, k pastKey) bool { return !k.exists() }); len(then.keys) == 0 {
		return nil, nil, nil
	}
	entries = []ufs.Info{{Dir: true}}
	names := &collation{u: u, prefix: prefix, yield: func(info ufs.Info) {
		if info.Omitted != nil {
			return
		}
		if k := then.keys[prefix+info.Name]; !info.Dir {
			if info.Version = u.versionWithID(k.listed); !k.dated {
				undated = append(undated, info.Name)
			}
		}
		entries = append(entries, info)
	}}
	for _, key := range slices.Sorted(maps.Keys(then.keys)) {
		o := then.keys[key].object()
		o.Key = key // and not that of a tombstone
		names.add(o)
	}
	if names.release(""); u.KeepsAttributes() {
		err = u.describePast(ctx, dir, then, entries)
	}
	return entries, undated, err
}

// describePast reads the attributes of the directories that had markers, and of the files that may have had some by the rules of marks.go.
// The marks of a file that is not current may be gone. Where the marker of the time is lost, the next one tells the mode.
func (u *UFS) describePast(ctx context.Context, dir string, then past, entries []ufs.Info) error {
	since := map[string]int64{} // by a directory's prefix
	for key := range then.keys {
		if folder, mark, ok := markOf(key); ok {
			if earlier, marked := since[folder]; !marked || mark < earlier {
				since[folder] = mark
			}
		}
	}
	own := make([]bool, len(entries))
	for _, dirs := range []bool{true, false} {
		group, ctx := u.Link().Group(ctx)
		for i := range entries {
			e, name := &entries[i], path.Join(dir, entries[i].Name)
			key := u.key(name)
			if e.Dir {
				key = u.folder(name)
			}
			mark, marked := since[u.folder(ufs.Parent(name))]
			k := then.keys[key]
			if !k.exists() {
				k.listed = then.next[key]
			}
			if e.Dir == dirs && k.exists() && (e.Dir || !k.current || marked && k.modified.Unix() >= mark) {
				group.Go(func() (err error) {
					own[i], err = u.describeVersion(ctx, name, k.listed, e)
					return err
				})
			}
		}
		if err := group.Wait(); err != nil {
			return err
		}
		for i, e := range entries {
			if e.Dir && own[i] {
				since[u.folder(path.Join(dir, e.Name))] = 0
			}
		}
	}
	return nil
}

// describeVersion adds the attributes of one version to its entry. own reports whether it is the marker of a directory that goosefs or s3fs made.
func (u *UFS) describeVersion(ctx context.Context, name string, version listed, e *ufs.Info) (own bool, err error) {
	o, err := u.headVersion(ctx, name, version)
	if ufs.Errno(err) == syscall.ENOENT && e.Dir && version.id == nullID { // some stores keep no versions of markers
		o, _, err = u.readMarker(ctx, name)
	}
	if err != nil {
		return false, err
	}
	if e.Attributes = store.DecodeAttributes(o.Metadata); !e.Dir && store.IsLink(o.Metadata) {
		e.Attributes, err = u.readLink(ctx, name, *e)
	}
	return o.Metadata[madeKey] != "" || store.MadeDirectory(o.Metadata), err
}

func (u *UFS) headVersion(ctx context.Context, name string, version listed) (o store.Object, err error) {
	err = u.do(ctx, "stat", name, func(ctx context.Context) (err error) {
		o, err = u.store.Head(ctx, version.key, version.id)
		return err
	})
	return o, err
}
