package object

import (
	"context"
	"io/fs"
	"maps"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/options"
)

var _ ufs.AttributeKeeper = (*UFS)(nil)

// markers writes the keys that stand for directories, and the marks that lead readers to attributes. It also reads attributes (marks.go).
type markers struct {
	*bucket
	describer *describer
	lister    *lister

	markerMetadata trait // the store keeps the metadata of a directory's marker
	probes         probeBudget
	marking        nameLocks // of directories that are getting a mark
}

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

func (b *bucket) notation() store.Notation { return store.Notation{RFC3339: b.opt.RFC3339Times} }

// KeepsAttributes implements [ufs.AttributeKeeper].
func (b *bucket) KeepsAttributes() bool { return !b.opt.NoAttributes }

// HasRoomFor implements [ufs.AttributeKeeper].
func (b *bucket) HasRoomFor(xattr map[string][]byte) bool {
	return len(store.EncodeXattr(xattr)) <= mostXattr
}

// markParent sees to it that readers look for the attributes of a name, if its object is no older than a time. See marks.go.
// A store that refuses the mark may still take a file, which is worth more than its attributes.
func (ms *markers) markParent(ctx context.Context, name string, at int64, link bool) error {
	if _, lists := ms.store.(store.MetadataLister); lists {
		return nil
	}
	believed := markedFor
	if link {
		believed = linkMarkedFor
	}
	dir := ufs.Parent(name)
	marked := func() bool {
		m := ms.lister.markings.update(ms.folder(dir), nil)
		return m.since() <= at && time.Since(m.confirmed) < believed
	}
	if marked() {
		return nil
	}
	unlock, err := ms.marking.lock(ctx, dir)
	if err != nil {
		return ufs.Ended("mkdir", ms.path(dir), err)
	}
	defer unlock()
	if marked() {
		return nil
	}
	err = ms.addMark(ctx, dir, at, believed)
	if !link && (unreadable(err) || ufs.Errno(err) == syscall.ENAMETOOLONG) {
		ms.warn("the store refuses the mark of a directory: other clusters will not see attributes there", "bucket", ms.opt.Bucket, "err", err)
		return nil
	}
	return err
}

// addMark puts a mark into a directory, unless the store shows that it needs none.
func (ms *markers) addMark(ctx context.Context, dir string, at int64, believed time.Duration) (err error) {
	m, before := ms.lister.markings.update(ms.folder(dir), nil), ms.clock.now()
	if time.Since(m.listed) >= believed {
		m, err = ms.lister.listMarks(ctx, dir)
		at += min(ms.clock.now()-before, 0) // that may have been the first answer with the store's time
	}
	if err == nil && m.since() > at && m.marker > m.read {
		_, m, err = ms.readMarker(ctx, dir)
	}
	if err != nil || m.since() <= at {
		return err
	}
	since := at - 1     // the servers of a store may differ a little
	if ms.ListsLate() { // so that a repeated write puts the same mark again, if the first is not listed yet
		since -= since % int64(ufs.ListingLag/time.Second)
	}
	if err := ms.mark(ctx, path.Join(dir, markName(since))); err != nil {
		return err
	}
	ms.lister.markings.update(ms.folder(dir), func(m *marking) { m.mark, m.confirmed = min(m.mark, since), time.Now() })
	return nil
}

// PutDir implements [ufs.Changer]. It does not look whether an object has the name.
func (ms *markers) PutDir(ctx context.Context, name string, _ fs.FileMode) error {
	name, err := ms.enterTarget(ctx, "mkdir", name)
	if err != nil {
		return err
	}
	return ms.mark(ctx, name)
}

// mark puts the marker of a directory, or puts it again.
func (ms *markers) mark(ctx context.Context, name string) error {
	_, err := ms.putMarker(ctx, name, store.Object{})
	return err
}

// directoryType is the content type by which s3fs knows the marker of a directory.
const directoryType = "application/x-directory"

// putMarker is mark with the metadata of like. If that has a Key, it is a marker, and the new one gets all else of it, too. It returns the
// store's time.
func (ms *markers) putMarker(ctx context.Context, name string, like store.Object) (made time.Time, err error) {
	if err := ms.CheckName("mkdir", name+"/"); err != nil {
		return made, err
	}
	options, metadata := ms.describer.put(""), like.Metadata
	if like.Key != "" {
		if like, err = ms.describer.withCarried(ctx, "mkdir", strings.TrimPrefix(like.Key, ms.prefix), like); err != nil {
			return made, err
		}
		options = ms.describer.like(like, "")
	}
	for key, value := range metadata {
		options.Metadata[key], options.Content.Type = value, directoryType
	}
	ms.writes.wait(ctx, name+"/")
	tries := 0
	err = ms.do(ctx, "mkdir", name, func(ctx context.Context) error {
		tries++
		o, err := ms.store.Put(ctx, ms.key(name)+"/", withMD5(nil), options, store.Condition{})
		made = o.LastModified.Truncate(time.Second)
		return err
	})
	if tries > 1 && ufs.Refused(err) { // an earlier try may have made it
		if o, failed := ms.head(ctx, "mkdir", name+"/"); failed == nil && sameAttributes(o.Metadata, metadata) {
			made, err = o.LastModified, nil
		}
	}
	ms.lister.noteWrite(name+"/", "", err)
	if err != nil {
		return time.Time{}, err
	}
	ms.lister.markings.update(ms.folder(name), func(m *marking) {
		if m.own, m.read = metadata[madeKey] != "", made.Unix(); m.own {
			m.confirmed = time.Now()
		}
	})
	return made, nil
}

// keepParent sees to it that the directory which name was in outlives it.
func (ms *markers) keepParent(ctx context.Context, op, name string) error {
	parent := ufs.Parent(name)
	if parent == "" {
		return nil
	}
	if there, err := ms.lister.holdsKeys(ctx, op, name, ms.folder(parent)); there || err != nil {
		return err
	}
	return ms.keepMarker(ctx, parent)
}

// keepMarker puts a marker that [UFS.MarkerOf] does not count.
func (ms *markers) keepMarker(ctx context.Context, dir string) error {
	_, err := ms.putMarker(ctx, dir, store.Object{Metadata: map[string]string{keptKey: "true"}})
	return err
}

// MarkerOf implements [ufs.HeaderKeeper].
func (ms *markers) MarkerOf(ctx context.Context, dir string) (ufs.MarkerKind, error) {
	const op = "stat"
	dir, err := ms.enter(ctx, op, dir)
	if err != nil {
		return ufs.NoMarker, err
	}
	o, err := ms.head(ctx, op, dir+"/")
	if ufs.Errno(err) == syscall.ENOENT {
		o, err = ms.lister.folderMarker(ctx, op, dir)
	}
	switch {
	case err != nil || o.Key == "" || o.Metadata[keptKey] != "":
		return ufs.NoMarker, err
	case store.DecodeAttributes(o.Metadata) != nil:
		return ufs.AttributeMarker, nil
	}
	return ufs.PlainMarker, nil
}

// PutDirWith implements [ufs.AttributeKeeper].
func (ms *markers) PutDirWith(ctx context.Context, name string, a ufs.Attributes) (ufs.Info, error) {
	name, err := ms.enterTarget(ctx, "mkdir", name)
	if err != nil {
		return ufs.Info{}, err
	}
	metadata := ms.notation().Encode(a, true)
	metadata[madeKey] = "true"
	return ms.putMarkerWith(ctx, name, store.Object{Metadata: metadata})
}

// putMarkerWith puts a marker that has attributes.
func (ms *markers) putMarkerWith(ctx context.Context, name string, like store.Object) (ufs.Info, error) {
	if err := ms.markParent(ctx, name, ms.clock.now(), false); err != nil {
		return ufs.Info{}, err
	}
	made, err := ms.putMarker(ctx, name, like)
	if err == nil && !ms.markerMetadata.seen.Load() {
		var o store.Object
		if o, _, err = ms.readMarker(ctx, name); o.Key != "" {
			ms.markerMetadata.learn(len(o.Metadata) > 0)
		}
	}
	if err != nil || ms.markerMetadata.lacked.Load() { // so the directory will get a mark, like one of another program
		ms.lister.markings.update(ms.folder(name), func(m *marking) { m.own = false })
		made = time.Time{}
	}
	return ufs.Info{Name: ufs.Base(name), Dir: true, Described: made}, err
}

// copyMarker gives a directory the marker of another one. taken says that it has a marker already.
func (ms *markers) copyMarker(ctx context.Context, from, to string, taken bool) error {
	var source store.Object
	if !isMark(from + "/") {
		var err error
		if source, _, err = ms.readMarker(ctx, from); err != nil {
			return err
		}
	}
	var err error
	if store.DecodeAttributes(source.Metadata) != nil {
		_, err = ms.putMarkerWith(ctx, to, source)
	} else if !taken {
		_, err = ms.putMarker(ctx, to, source)
	}
	return err
}

// dropAttributes takes the attributes from the marker of a directory.
func (ms *markers) dropAttributes(ctx context.Context, dir string) error {
	marker, _, err := ms.readMarker(ctx, dir)
	if err == nil && store.DecodeAttributes(marker.Metadata) != nil {
		marker.Metadata = ms.notation().Update(marker.Metadata, ufs.Attributes{}, true)
		_, err = ms.putMarker(ctx, dir, marker)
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

func storedAttributes(o store.Object) ufs.Info {
	return ufs.Info{ModTime: o.LastModified, Attributes: store.DecodeAttributes(o.Metadata)}
}

// replaceMarker is UpdateAttributes for a directory.
func (ms *markers) replaceMarker(ctx context.Context, op, name string, update func(ufs.Info) ufs.Attributes) (ufs.Info, error) {
	old, _, err := ms.readMarker(ctx, name)
	there := old.Key != ""
	if err == nil && !there {
		there, err = ms.lister.holdsKeys(ctx, op, name, ms.folder(name))
	}
	metadata := ms.notation().Update(old.Metadata, update(storedAttributes(old)), true)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case !there:
		return ufs.Info{}, ms.failed(op, name, syscall.ENOENT, "")
	case old.Size > 0 && old.Content.Type != directoryType:
		return ufs.Info{}, ms.failed(op, name, syscall.EINVAL, "the marker of the directory has content")
	case old.Key != "" && sameAttributes(old.Metadata, metadata):
		return ufs.Info{Name: ufs.Base(name), Dir: true, Described: old.LastModified}, nil
	}
	old.Metadata = metadata
	info, err := ms.putMarkerWith(ctx, name, old)
	if err == nil && info.Described.IsZero() {
		err = ms.failed(op, name, syscall.EOPNOTSUPP, "the store keeps no metadata of directories")
	}
	return info, err
}

// trait is something that a store does or does not, as the mount has seen once. The zero value has not seen it.
type trait struct{ seen, lacked atomic.Bool }

func (t *trait) learn(has bool) {
	t.lacked.Store(!has)
	t.seen.Store(true)
}

// nameLocks is a lock for each name. The zero value is ready.
type nameLocks struct {
	held sync.Map // name → channel that is closed by the unlock
}

// lock waits until nobody else holds a name, or the context ends.
func (l *nameLocks) lock(ctx context.Context, name string) (unlock func(), err error) {
	own := make(chan struct{})
	for {
		other, taken := l.held.LoadOrStore(name, own)
		if !taken {
			return func() {
				l.held.Delete(name)
				close(own)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
