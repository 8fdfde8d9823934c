package object

import (
	"context"
	"maps"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/options"
)

var _ ufs.AttributeKeeper = (*UFS)(nil)

const (
	// mostXattr is how many bytes of an object's metadata the encoded extended attributes may take.
	mostXattr = 1536

	// How long a writer believes that a directory is still marked. Without the mark, a link would be read as a file.
	markedFor     = time.Hour
	linkMarkedFor = 10 * time.Second
)

const attributesOption = "goosefs.underfs.attributes.enabled"

// AttributeOptions are the rows about attributes in the table of a kind of bucket.
func AttributeOptions() options.Table {
	return options.Table{{Name: attributesOption, Default: "true", Meaning: "store and read symbolic links, modes, times and extended attributes. all: also read them where no directory is marked, at a HEAD for each file"}}
}

// ReadAttributeOptions reads those options.
func (o *Options) ReadAttributeOptions(v options.Values) error {
	if o.AllAttributes = strings.EqualFold(v.Or(attributesOption, ""), "all"); o.AllAttributes {
		return nil
	}
	enabled, err := v.Bool(attributesOption, true)
	o.NoAttributes = !enabled
	return err
}

func (u *UFS) notation() store.Notation { return store.Notation{RFC3339: u.opt.RFC3339Times} }

// KeepsAttributes implements [ufs.AttributeKeeper].
func (u *UFS) KeepsAttributes() bool { return !u.opt.NoAttributes }

// HasRoomFor implements [ufs.AttributeKeeper].
func (u *UFS) HasRoomFor(xattr map[string][]byte) bool {
	return len(store.EncodeXattr(xattr)) <= mostXattr
}

// markParent sees to it that readers look for the attributes of a name, if its object is no older than a time. See marks.go.
// A store that refuses the mark may still take a file, which is worth more than its attributes.
func (u *UFS) markParent(ctx context.Context, name string, at int64, link bool) error {
	if _, lists := u.store.(store.MetadataLister); lists {
		return nil
	}
	believed := markedFor
	if link {
		believed = linkMarkedFor
	}
	dir := ufs.Parent(name)
	marked := func() bool {
		m := u.markings.update(u.folder(dir), nil)
		return m.since() <= at && time.Since(m.confirmed) < believed
	}
	if marked() {
		return nil
	}
	unlock, err := u.marking.lock(ctx, dir)
	if err != nil {
		return ufs.Ended("mkdir", u.path(dir), err)
	}
	defer unlock()
	if marked() {
		return nil
	}
	err = u.addMark(ctx, dir, at, believed)
	if !link && (unreadable(err) || ufs.Errno(err) == syscall.ENAMETOOLONG) {
		u.warn("the store refuses the mark of a directory: other clusters will not see attributes there", "bucket", u.opt.Bucket, "err", err)
		return nil
	}
	return err
}

// addMark puts a mark into a directory, unless the store shows that it needs none.
func (u *UFS) addMark(ctx context.Context, dir string, at int64, believed time.Duration) (err error) {
	m, before := u.markings.update(u.folder(dir), nil), u.clock.now()
	if time.Since(m.listed) >= believed {
		m, err = u.listMarks(ctx, dir)
		at += min(u.clock.now()-before, 0) // that may have been the first answer with the store's time
	}
	if err == nil && m.since() > at && m.marker > m.read {
		_, m, err = u.readMarker(ctx, dir)
	}
	if err != nil || m.since() <= at {
		return err
	}
	since := at - 1    // the servers of a store may differ a little
	if u.ListsLate() { // so that a repeated write puts the same mark again, if the first is not listed yet
		since -= since % int64(ufs.ListingLag/time.Second)
	}
	if err := u.mark(ctx, path.Join(dir, markName(since))); err != nil {
		return err
	}
	u.markings.update(u.folder(dir), func(m *marking) { m.mark, m.confirmed = min(m.mark, since), time.Now() })
	return nil
}

// PutDirWith implements [ufs.AttributeKeeper].
func (u *UFS) PutDirWith(ctx context.Context, name string, a ufs.Attributes) (ufs.Info, error) {
	name, err := u.enterTarget(ctx, "mkdir", name)
	if err != nil {
		return ufs.Info{}, err
	}
	metadata := u.notation().Encode(a, true)
	metadata[madeKey] = "true"
	return u.putMarkerWith(ctx, name, store.Object{Metadata: metadata})
}

// putMarkerWith puts a marker that has attributes.
func (u *UFS) putMarkerWith(ctx context.Context, name string, like store.Object) (ufs.Info, error) {
	if err := u.markParent(ctx, name, u.clock.now(), false); err != nil {
		return ufs.Info{}, err
	}
	made, err := u.putMarker(ctx, name, like)
	if err == nil && !u.markerMetadata.seen.Load() {
		var o store.Object
		if o, _, err = u.readMarker(ctx, name); o.Key != "" {
			u.markerMetadata.learn(len(o.Metadata) > 0)
		}
	}
	if err != nil || u.markerMetadata.lacked.Load() { // so the directory will get a mark, like one of another program
		u.markings.update(u.folder(name), func(m *marking) { m.own = false })
		made = time.Time{}
	}
	return ufs.Info{Name: ufs.Base(name), Dir: true, Described: made}, err
}

// copyMarker gives a directory the marker of another one. taken says that it has a marker already.
func (u *UFS) copyMarker(ctx context.Context, from, to string, taken bool) error {
	var source store.Object
	if !isMark(from + "/") {
		var err error
		if source, _, err = u.readMarker(ctx, from); err != nil {
			return err
		}
	}
	var err error
	if store.DecodeAttributes(source.Metadata) != nil {
		_, err = u.putMarkerWith(ctx, to, source)
	} else if !taken {
		_, err = u.putMarker(ctx, to, source)
	}
	return err
}

// dropAttributes takes the attributes from the marker of a directory.
func (u *UFS) dropAttributes(ctx context.Context, dir string) error {
	marker, _, err := u.readMarker(ctx, dir)
	if err == nil && store.DecodeAttributes(marker.Metadata) != nil {
		marker.Metadata = u.notation().Update(marker.Metadata, ufs.Attributes{}, true)
		_, err = u.putMarker(ctx, dir, marker)
	}
	return err
}

// sameAttributes reports whether the metadata of two objects hold the same attributes.
func sameAttributes(a, b map[string]string) bool {
	only := func(metadata map[string]string) map[string]string {
		metadata = maps.Clone(metadata)
		maps.DeleteFunc(metadata, func(key, _ string) bool { return !store.IsKey(key) })
		return metadata
	}
	return maps.Equal(only(a), only(b))
}

// ReplaceAttributes implements [ufs.AttributeKeeper]. A store changes metadata only by copying an object onto itself.
func (u *UFS) ReplaceAttributes(ctx context.Context, file ufs.Object, a ufs.Attributes) (info ufs.Info, err error) {
	return u.UpdateAttributes(ctx, file, func(ufs.Info) ufs.Attributes { return a })
}

// UpdateAttributes is ReplaceAttributes for attributes that depend on the stored ones. update gets those, and the time of the object.
func (u *UFS) UpdateAttributes(ctx context.Context, file ufs.Object, update func(stored ufs.Info) ufs.Attributes) (info ufs.Info, err error) {
	const op = "setattr"
	if file.Name, err = u.enterTarget(ctx, op, file.Name); err != nil {
		return info, err
	}
	if file.Version == "" {
		return u.replaceMarker(ctx, op, file.Name, update)
	}
	old, err := u.head(ctx, op, file.Name)
	if err != nil {
		return info, err
	}
	a := update(storedAttributes(old))
	if !u.is(old, file.Version) || store.IsLink(old.Metadata) != (a.Link != "") {
		return info, u.failed(op, file.Name, syscall.ESTALE, "the object changed")
	}
	wanted, now := old, old
	wanted.Metadata = u.notation().Update(old.Metadata, a, false)
	u.fit(wanted.Metadata, append(dispensable(old, a), wasKey)...)
	if !sameAttributes(old.Metadata, wanted.Metadata) {
		if now, err = u.copyInPlace(ctx, op, file, wanted); err != nil {
			return info, err
		}
	}
	info = u.info(file.Name, now)
	info.Described = info.ModTime
	return info, nil
}

func storedAttributes(o store.Object) ufs.Info {
	return ufs.Info{ModTime: o.LastModified, Attributes: store.DecodeAttributes(o.Metadata)}
}

// copyInPlace gives an object other metadata. Other hosts notice that by its new time, so it is copied in parts where a plain copy
// keeps the old one.
func (u *UFS) copyInPlace(ctx context.Context, op string, file ufs.Object, wanted store.Object) (store.Object, error) {
	tested := u.copyRenewsTime.seen.Load()
	if err := u.markParent(ctx, file.Name, u.clock.now(), false); err != nil {
		return wanted, err
	}
	made, err := u.copyOver(ctx, op, file.Name, file, wanted)
	if err != nil || tested || describedAt(wanted).Unix() < wanted.LastModified.Unix() { // readers of so new an object look again
		return made, err
	}
	now, err := u.head(ctx, op, file.Name)
	if err != nil || !u.is(now, file.Version) {
		return made, nil // the next change finds out
	}
	renewed := now.LastModified.After(wanted.LastModified)
	u.copyRenewsTime.learn(renewed)
	if renewed {
		return made, nil
	}
	return u.copyOver(ctx, op, file.Name, file, now)
}

// replaceMarker is UpdateAttributes for a directory.
func (u *UFS) replaceMarker(ctx context.Context, op, name string, update func(ufs.Info) ufs.Attributes) (ufs.Info, error) {
	old, _, err := u.readMarker(ctx, name)
	there := old.Key != ""
	if err == nil && !there {
		there, err = u.holdsKeys(ctx, op, name, u.folder(name))
	}
	metadata := u.notation().Update(old.Metadata, update(storedAttributes(old)), true)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case !there:
		return ufs.Info{}, u.failed(op, name, syscall.ENOENT, "")
	case old.Size > 0 && old.Content.Type != directoryType:
		return ufs.Info{}, u.failed(op, name, syscall.EINVAL, "the marker of the directory has content")
	case old.Key != "" && sameAttributes(old.Metadata, metadata):
		return ufs.Info{Name: ufs.Base(name), Dir: true, Described: old.LastModified}, nil
	}
	old.Metadata = metadata
	info, err := u.putMarkerWith(ctx, name, old)
	if err == nil && info.Described.IsZero() {
		err = u.failed(op, name, syscall.EOPNOTSUPP, "the store keeps no metadata of directories")
	}
	return info, err
}

// written describes the object that the write of a draft has made or found. Another program's object with the same bytes has not got its attributes.
func (u *UFS) written(name string, o store.Object, d ufs.Draft) ufs.Info {
	info := u.info(name, o)
	if answered := o.Key == ""; d.Attributes != nil && (answered || hasToken(o, d.Token) && store.DecodeAttributes(o.Metadata) != nil) {
		info.Described = info.ModTime
	}
	return info
}

// trait is something that a store does or does not, as the mount has seen once. The zero value has not seen it.
type trait struct{ seen, lacked atomic.Bool }

func (t *trait) learn(has bool) {
	t.lacked.Store(!has)
	t.seen.Store(true)
}
