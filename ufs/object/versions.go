package object

import (
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// history reads the old versions of a bucket: what existed at an instant, and which version still has the bytes of a file.
type history struct {
	*bucket
	describer *describer
	lister    *lister
	markers   *markers
}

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
func (hs *history) eachVersion(ctx context.Context, name, prefix string, do func(store.Object)) error {
	return hs.listVersions(ctx, name, prefix, true, do)
}

// eachVersionOf is eachVersion for the key of one file.
func (hs *history) eachVersionOf(ctx context.Context, name string, do func(store.Object)) error {
	return hs.listVersions(ctx, name, hs.key(name), false, func(o store.Object) {
		if o.Key == hs.key(name) {
			do(o)
		}
	})
}

func (hs *history) listVersions(ctx context.Context, name, prefix string, recursive bool, do func(store.Object)) error {
	for o, err := range hs.versions(ctx, "list", name, store.Query{Prefix: prefix, Flat: recursive}) {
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
func (hs *history) versionWithID(l listed) ufs.Version {
	p := hs.pinOf(l.object())
	p.id = l.id
	return p.version()
}

// StatDeleted describes the newest version that the store keeps of an object that has been deleted.
func (hs *history) StatDeleted(ctx context.Context, name string) (ufs.Info, error) {
	name, err := hs.enterTarget(ctx, "stat", name)
	if err != nil {
		return ufs.Info{}, err
	}
	var newest listed
	err = hs.eachVersionOf(ctx, name, func(o store.Object) {
		if !o.IsDeleteMarker && (newest.key == "" || o.LastModified.After(newest.modified)) {
			newest = listedOf(o)
		}
	})
	if err == nil && newest.key == "" {
		err = hs.failed("stat", name, syscall.ENOENT, "")
	}
	return ufs.Info{Name: ufs.Base(name), Size: newest.size, Version: hs.versionWithID(newest)}, err
}

// ListAt returns a directory and all that was below it at an instant of the store's clock, with attributes and lasting versions. Names
// are paths below the directory, and each comes after its parent. There are none if the directory did not exist.
// undated are the files that were deleted at a time that the store does not tell, so perhaps before the instant.
func (hs *history) ListAt(ctx context.Context, dir string, at time.Time) (entries []ufs.Info, undated []string, err error) {
	if dir, err = hs.enter(ctx, "list", dir); err != nil {
		return nil, nil, err
	}
	if hs.opt.UndatedDeletions {
		return nil, nil, hs.failed("list", dir, syscall.ENOTSUP, "Azure does not record when a blob was deleted, so its past cannot be told: make snapshots beforehand")
	}
	switch versioning, err := hs.versioning(ctx, dir); {
	case err != nil:
		return nil, nil, err
	case !versioning.Configured:
		return nil, nil, hs.failed("list", dir, syscall.ENOTSUP, "the bucket has no versioning, so it keeps no past")
	case hs.redates.Load():
		return nil, nil, hs.failed("list", dir, syscall.ENOTSUP, "versitygw gives a version a new time when it is replaced, so its past cannot be told")
	case !versioning.Enabled:
		return nil, nil, hs.failed("list", dir, syscall.ENOTSUP, "the bucket's versioning is suspended, so the next write may destroy a version: enable it")
	}
	then, prefix := newPast(at), hs.folder(dir)
	if err := hs.eachVersion(ctx, dir, prefix, then.add); err != nil {
		return nil, nil, err
	}
	if err := hs.dropUnfinished(ctx, then); err != nil {
		return nil, nil, err
	}
	if err := hs.addTombstones(ctx, dir, then); err != nil {
		return nil, nil, err
	}
	if maps.DeleteFunc(then.keys, func(_ string, k pastKey) bool { return !k.exists() }); len(then.keys) == 0 {
		return nil, nil, nil
	}
	entries = []ufs.Info{{Dir: true}}
	names := &collation{bucket: hs.bucket, prefix: prefix, yield: func(info ufs.Info) {
		if info.Omitted != nil {
			return
		}
		if k := then.keys[prefix+info.Name]; !info.Dir {
			if info.Version = hs.versionWithID(k.listed); !k.dated {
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
	if names.release(""); hs.KeepsAttributes() {
		err = hs.describePast(ctx, dir, then, entries)
	}
	return entries, undated, err
}

// describePast reads the attributes of the directories that had markers, and of the files that may have had some by the rules of marks.go.
// The marks of a file that is not current may be gone. Where the marker of the time is lost, the next one tells the mode.
func (hs *history) describePast(ctx context.Context, dir string, then past, entries []ufs.Info) error {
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
		group, ctx := hs.Link().Group(ctx)
		for i := range entries {
			e, name := &entries[i], path.Join(dir, entries[i].Name)
			key := hs.key(name)
			if e.Dir {
				key = hs.folder(name)
			}
			mark, marked := since[hs.folder(ufs.Parent(name))]
			k := then.keys[key]
			if !k.exists() {
				k.listed = then.next[key]
			}
			if e.Dir == dirs && k.exists() && (e.Dir || !k.current || marked && k.modified.Unix() >= mark) {
				group.Go(func() (err error) {
					own[i], err = hs.describeVersion(ctx, name, k.listed, e)
					return err
				})
			}
		}
		if err := group.Wait(); err != nil {
			return err
		}
		for i, e := range entries {
			if e.Dir && own[i] {
				since[hs.folder(path.Join(dir, e.Name))] = 0
			}
		}
	}
	return nil
}

// describeVersion adds the attributes of one version to its entry. own reports whether it is the marker of a directory that goosefs or s3fs made.
func (hs *history) describeVersion(ctx context.Context, name string, version listed, e *ufs.Info) (own bool, err error) {
	o, err := hs.headVersion(ctx, name, version)
	if ufs.Errno(err) == syscall.ENOENT && e.Dir && version.id == nullID { // some stores keep no versions of markers
		o, _, err = hs.markers.readMarker(ctx, name)
	}
	if err != nil {
		return false, err
	}
	if e.Attributes = store.DecodeAttributes(o.Metadata); !e.Dir && store.IsLink(o.Metadata) {
		e.Attributes, err = hs.readLink(ctx, name, *e)
	}
	return o.Metadata[madeKey] != "" || store.MadeDirectory(o.Metadata), err
}

// clockError bounds the error of comparing a time of this host with an object's. Stores give their own time, and some the times of their
// objects, in whole seconds.
const clockError = 2 * time.Second

// ExistedAt reports for each file whether it existed at an instant of the store's clock. It asks for the versions of each key by itself,
// so it does not depend on the pages of a directory's listing.
func (hs *history) ExistedAt(ctx context.Context, names []string, at time.Time) ([]bool, error) {
	return hs.testEach(ctx, names, func(ctx context.Context, name string) (bool, error) { return hs.existedDuring(ctx, name, at, at) })
}

// ExistedAround is ExistedAt for an instant of this host's clock. A file that was created or deleted too near to it to tell the order does
// not count. Where the store shows no reliable history, only the current object is evidence.
func (hs *history) ExistedAround(ctx context.Context, names []string, at time.Time) ([]bool, error) {
	versioning, err := hs.versioning(ctx, "")
	if ufs.Retryable(err) {
		return nil, err
	}
	hasHistory := err == nil && versioning.Enabled && !hs.redates.Load() && !hs.opt.Generations && !hs.opt.UndatedDeletions
	from, to := hs.clock.convert(at).Add(-clockError), hs.clock.convert(at).Add(clockError)
	return hs.testEach(ctx, names, func(ctx context.Context, name string) (bool, error) {
		if hasHistory {
			if existed, err := hs.existedDuring(ctx, name, from, to); !ufs.Refused(err) {
				return existed, err
			}
		}
		o, err := hs.head(ctx, "stat", name)
		if errno := ufs.Errno(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
			return false, nil
		}
		return err == nil && !o.LastModified.After(from), err
	})
}

// testEach runs a test for several files concurrently. The result is false for a name that no object can have.
func (hs *history) testEach(ctx context.Context, names []string, test func(context.Context, string) (bool, error)) ([]bool, error) {
	results := make([]bool, len(names))
	group, ctx := hs.Link().Group(ctx)
	for i, name := range names {
		if hs.CheckName("stat", name) != nil {
			continue
		}
		group.Go(func() (err error) {
			results[i], err = test(ctx, name)
			return err
		})
	}
	return results, group.Wait()
}

// existedDuring reports whether a file existed at from, and was not deleted until to.
func (hs *history) existedDuring(ctx context.Context, name string, from, to time.Time) (bool, error) {
	key, then, deleted := hs.key(name), newPast(from), false
	err := hs.eachVersionOf(ctx, name, func(o store.Object) {
		then.add(o)
		deleted = deleted || o.IsDeleteMarker && o.LastModified.After(from) && !o.LastModified.After(to)
	})
	if err == nil && madeOfParts(then.keys[key].etag) {
		err = hs.eachVersion(ctx, name, hs.key(completionsOf(name)), then.add)
	}
	if err == nil {
		err = hs.dropUnfinished(ctx, then)
	}
	return then.keys[key].exists() && !deleted, err
}

// MayHaveExpired names a lifecycle rule of the bucket by which one of some files may have lost a version that was current an age ago. It
// returns "" if there is none, or the store does not show its rules.
func (hs *history) MayHaveExpired(ctx context.Context, names []string, age time.Duration) (rule string, err error) {
	expirer, able := hs.store.(store.Expirer)
	if !able {
		return "", nil
	}
	var rules []store.Expiry
	err = hs.do(ctx, "list", "", func(ctx context.Context) (err error) {
		rules, err = expirer.Expiries(ctx)
		return err
	})
	if ufs.Refused(err) {
		return "", nil
	}
	for _, r := range rules {
		covers := func(name string) bool { return strings.HasPrefix(hs.key(name), r.Prefix) }
		if age.Hours() >= 24*float64(r.Days) && slices.ContainsFunc(names, covers) {
			return fmt.Sprintf("a lifecycle rule of the bucket removes old versions of %q after %d day(s)", r.Prefix+"*", r.Days), nil
		}
	}
	return "", err
}

var _ ufs.Versioner = (*UFS)(nil)

// nullID is the id of a version that was written while its bucket had no versioning. It lasts only while versioning is on.
const nullID = "null"

// FindAndList looks for files below a directory by listings, and changes them in place. They are sorted by name. A file is found by its ETag
// and length, so the mount need not read by version ids. unversioned says why the store keeps no old versions, or does not show them; it is
// empty if it does.
//
// current, unless it is nil, gets the current objects and directory markers of the listing, with their whole names, in no order, and perhaps
// twice for an object.
func (hs *history) FindAndList(ctx context.Context, dir string, files []ufs.Sought, current func(ufs.Info)) (unversioned string, err error) {
	if dir, err = hs.enter(ctx, "list", dir); err != nil {
		return "", err
	}
	versioning, err := hs.versioning(ctx, dir)
	switch {
	case ufs.Retryable(err) || ctx.Err() != nil:
		return "", err
	case err == nil && !versioning.Configured:
		return "the bucket has no versioning", hs.findCurrent(ctx, dir, files, current)
	case err != nil: // the keys may still be allowed to list versions
		unversioned = "the store does not say whether the bucket has versioning: " + err.Error()
	case !versioning.Enabled:
		unversioned = "the bucket's versioning is suspended"
	}
	if err = hs.findAmongVersions(ctx, dir, files, versioning.Enabled, current); err == nil {
		err = hs.tryReadByID(ctx, files)
	}
	if err == nil || ufs.Retryable(err) || ctx.Err() != nil {
		return unversioned, err
	}
	return "old versions cannot be listed or read: " + err.Error(), hs.findCurrent(ctx, dir, files, current)
}

func (hs *history) versioning(ctx context.Context, dir string) (state store.Versioning, err error) {
	err = hs.do(ctx, "list", dir, func(ctx context.Context) (err error) {
		state, err = hs.store.Versioning(ctx)
		hs.noteServer(state.Server)
		return err
	})
	return state, err
}

// findCurrent looks for files among the current objects.
func (hs *history) findCurrent(ctx context.Context, dir string, files []ufs.Sought, current func(ufs.Info)) error {
	m := hs.newMatcher(files, false, current)
	for o, err := range hs.lister.objects(ctx, "list", dir, query{prefix: hs.folder(dir), flat: true, ahead: true}) {
		if err != nil {
			return err
		}
		o.IsLatest, o.VersionID = true, ""
		m.add(o)
	}
	return m.findMoved(ctx)
}

// findAmongVersions looks for files among all versions.
func (hs *history) findAmongVersions(ctx context.Context, dir string, files []ufs.Sought, nullLasts bool, current func(ufs.Info)) error {
	open := func(after string) rangeStream[store.Object] {
		next := hs.versionStream("list", dir, store.Query{Prefix: hs.folder(dir), Flat: true, StartAfter: after})
		return func(ctx context.Context) (rangePage[store.Object], error) {
			page, err := next(ctx)
			page.Items = slices.DeleteFunc(page.Items, func(o store.Object) bool { return o.IsDeleteMarker }) // some stores list those first
			return page, err
		}
	}
	all := rangeSource[store.Object]{Open: open, Key: func(o store.Object) string { return o.Key }, Splits: hs.lister.splits}
	m := hs.newMatcher(files, nullLasts, current)
	for o, err := range itemsOf(listInRanges(link.WithPriority(ctx, link.Bulk), all)) {
		if err != nil {
			return err
		}
		m.add(o)
	}
	return m.findMoved(ctx)
}

// tryReadByID reads one byte of one file by its id. Keys may lack the right to, and a store may list ids that it does not serve.
func (hs *history) tryReadByID(ctx context.Context, files []ufs.Sought) error {
	for _, f := range files {
		if p, ok := parsePin(f.Lasting); ok && p.size > 0 {
			return hs.CheckReadByID(ctx, ufs.Object{Name: f.Name, Version: f.Lasting})
		}
	}
	return nil
}

// CheckReadByID returns an error if a version has an id and bytes, and the store does not serve it by that id.
func (hs *history) CheckReadByID(ctx context.Context, o ufs.Object) error {
	p, _ := parsePin(o.Version)
	if p.id == "" || p.size == 0 {
		return nil
	}
	r := &reader{bucket: hs.bucket, ctx: ctx, name: o.Name, pin: p, n: 1}
	err := r.open()
	switch {
	case err == nil:
		defer r.Close()
		_, err = io.Copy(io.Discard, r)
	case strings.Contains(err.Error(), store.Archived): // so the id was understood
		return nil
	}
	return err
}

// matcher compares a listing with files, which are sorted by name.
type matcher struct {
	bucket    *bucket
	files     []ufs.Sought
	nullLasts bool
	current   func(ufs.Info) // may be nil
	others    map[int]pin    // by file: the current object, if it has the same length and another ETag
}

func (hs *history) newMatcher(files []ufs.Sought, nullLasts bool, current func(ufs.Info)) *matcher {
	for i := range files {
		files[i].Readable, files[i].Lasting = false, ""
	}
	return &matcher{bucket: hs.bucket, files: files, nullLasts: nullLasts, current: current, others: map[int]pin{}}
}

// add takes one version of an object. Of several with a file's bytes, the one with its id counts, or else the current one.
func (m *matcher) add(o store.Object) {
	name, inside := strings.CutPrefix(o.Key, m.bucket.prefix)
	if m.current != nil && inside && o.IsLatest && listable(name) {
		info := m.bucket.info(name, o)
		info.Name, info.Dir = strings.CutSuffix(name, "/")
		m.current(info)
	}
	i, sought := slices.BinarySearchFunc(m.files, name, func(f ufs.Sought, name string) int { return strings.Compare(f.Name, name) })
	if !inside || !sought {
		return
	}
	f, have := &m.files[i], m.bucket.pinOf(o)
	have.id = o.VersionID
	want, ok := parsePin(f.Version)
	switch {
	case !ok || want.size != have.size:
	case !want.sameBytes(have):
		if o.IsLatest {
			m.others[i] = have
		}
	case want.id == have.id || o.IsLatest:
		f.Readable = true
		m.keep(f, have)
	case f.Lasting == "":
		m.keep(f, have)
	}
}

// keep notes a version that has a file's bytes, if it lasts.
func (m *matcher) keep(f *ufs.Sought, p pin) {
	if p.etag != "" && p.id != "" && (p.id != nullID || m.nullLasts) {
		f.Lasting = p.version()
	}
}

// findMoved finds the files that got another ETag when their directory was moved. Only their metadata tells.
func (m *matcher) findMoved(ctx context.Context) error {
	group, ctx := m.bucket.Link().Group(ctx)
	for i, have := range m.others {
		f := &m.files[i]
		if f.Readable || f.Lasting != "" {
			continue
		}
		group.Go(func() error {
			o, err := m.bucket.head(ctx, "stat", f.Name)
			if unreadable(err) {
				return nil
			}
			if err == nil && o.ETag == have.etag && was(o, f.Version) {
				f.Readable = true
				m.keep(f, have)
			}
			return err
		})
	}
	return group.Wait()
}
