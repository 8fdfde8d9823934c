package object

import (
	"cmp"
	"context"
	"io"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

const (
	longestTarget = 4095 // of a link, in bytes
	marksPage     = 64   // keys at the start of a directory, which nearly always include its marks

	// unmarkedFor is for how many seconds a lookup of a directory believes that its parent has no mark. A file's own time tells that.
	unmarkedFor = 60
)

// Describe implements [ufs.AttributeKeeper].
func (u *UFS) Describe(ctx context.Context, dir string, entries []ufs.Info, began time.Time, wanted func(ufs.Info) bool) error {
	dir, err := u.enter(ctx, "stat", dir)
	if err != nil || len(entries) == 0 {
		return err
	}
	if lister, lists := u.store.(store.MetadataLister); lists {
		return u.describeListed(ctx, lister, dir, entries, began, wanted)
	}
	var newest int64
	for _, e := range entries {
		if e.Dir {
			newest = max(newest, u.clock.now()-unmarkedFor)
		} else {
			newest = max(newest, e.ModTime.Unix())
		}
	}
	var since int64
	if !u.opt.AllAttributes {
		since, err = u.attributesSince(ctx, dir, began, newest)
	}
	if err == nil && since > 0 {
		since, err = u.probeFiles(ctx, dir, entries, since)
	}
	if err != nil || since == never {
		return err
	}
	group, inner := u.Link().Group(ctx)
	for i := range entries {
		e := &entries[i]
		if e.Omitted != nil || !e.Dir && e.ModTime.Unix() < since || !wanted(*e) {
			continue
		}
		group.Go(func() error { return u.describeByHead(inner, path.Join(dir, e.Name), e) })
	}
	return group.Wait()
}

// describeListed is Describe for a store whose listings show attributes. Only links, and what the store has not kept in mind, cost requests.
func (u *UFS) describeListed(ctx context.Context, lister store.MetadataLister, dir string, entries []ufs.Info, began time.Time, wanted func(ufs.Info) bool) error {
	group, inner := u.Link().Group(ctx)
	for i := range entries {
		e, name := &entries[i], path.Join(dir, entries[i].Name)
		key := u.key(name)
		if e.Dir {
			key += "/"
		}
		switch o, known := lister.Listed(key, began); {
		case e.Omitted != nil || known && o.Key == "" || !wanted(*e):
		case !known || !e.Dir && (u.pinOf(o).version() != e.Version || store.IsLink(o.Metadata)):
			group.Go(func() error { return u.describeByHead(inner, name, e) })
		default:
			e.ModTime, e.Attributes, e.Described = o.LastModified.UTC(), store.DecodeAttributes(o.Metadata), describedAt(o)
		}
	}
	return group.Wait()
}

func (u *UFS) describeByHead(ctx context.Context, name string, e *ufs.Info) error {
	if e.Dir {
		return u.describeDir(ctx, name, e)
	}
	return u.describeFile(ctx, name, e)
}

// attributesSince returns the time from which on the entries of a directory may have attributes, or never. It relies on a listing from began
// on, or on any that is later than the newest entry in question.
func (u *UFS) attributesSince(ctx context.Context, dir string, began time.Time, newest int64) (int64, error) {
	m := u.markings.update(u.folder(dir), nil)
	if m.readSince() > newest && m.listed.Before(began) && m.checked <= newest {
		var err error
		if m, err = u.listMarks(ctx, dir); err != nil && !ufs.Refused(err) { // as above the prefix that a policy allows
			return 0, err
		}
	}
	if m.marker <= m.read {
		return m.readSince(), nil
	}
	var above int64
	var err error
	if dir != "" {
		if above, err = u.attributesSince(ctx, ufs.Parent(dir), began, m.marker); err != nil {
			return m.since(), err
		}
	}
	since := m.since()
	read := func() bool {
		_, m, err = u.readMarker(ctx, dir)
		since = m.readSince()
		return since == 0
	}
	if above > m.marker {
		u.probes.spend(ctx, read)
	} else {
		read()
	}
	return since, cmp.Or(err, ctx.Err())
}

// probeFiles looks at the newest of the files that are older than a time. It returns 0 if that has a mode, and else that time.
// The listing does not depend on the store's answer.
func (u *UFS) probeFiles(ctx context.Context, dir string, entries []ufs.Info, since int64) (int64, error) {
	var newest ufs.Info
	for _, e := range entries {
		if !e.Dir && e.Omitted == nil && e.ModTime.Unix() < since && e.ModTime.After(newest.ModTime) {
			newest = e
		}
	}
	if newest.ModTime.Unix() <= u.markings.update(u.folder(dir), nil).probed {
		return since, nil
	}
	u.probes.spend(ctx, func() bool {
		o, err := u.head(ctx, "stat", path.Join(dir, newest.Name))
		if err != nil && !unreadable(err) { // the next listing tries again
			return false
		}
		a := store.DecodeAttributes(o.Metadata)
		found := a != nil && a.HasMode
		if u.markings.update(u.folder(dir), func(m *marking) { m.probed, m.modes = newest.ModTime.Unix(), m.modes || found }).modes {
			since = 0
		}
		return since == 0
	})
	return since, ctx.Err()
}

// listMarks asks the store for the marker and the marks of a directory.
func (u *UFS) listMarks(ctx context.Context, dir string) (marking, error) {
	_, _, err := u.firstPage(ctx, dir, query{most: marksPage})
	return u.markings.update(u.folder(dir), nil), err
}

// firstPage returns the first entries of a directory, and learns its marks. That takes a second request if they come later.
func (u *UFS) firstPage(ctx context.Context, dir string, q query) (keys []store.Object, more bool, err error) {
	const op = "stat"
	folder, scan := u.folder(dir), &markScan{u: u, began: time.Now()}
	q.prefix = folder
	if keys, _, more, err = u.page(ctx, op, dir, q); err != nil || more && len(keys) == 0 {
		return nil, more, err
	}
	u.broken.Or(uint32(new(sequence).add(keys)))
	var marks []store.Object
	passed := slices.ContainsFunc(keys, func(o store.Object) bool { return o.Key > folder+markPrefix+"~" })
	if _, unmarked := u.store.(store.MetadataLister); more && !unmarked && (!passed || u.keeps(byKey|byTree) == 0) {
		if marks, _, _, err = u.page(ctx, op, dir, query{prefix: folder + markPrefix}); err != nil {
			return nil, false, err
		}
	}
	scan.enter(folder)
	for _, o := range slices.Concat(keys, marks) {
		scan.add(o)
	}
	scan.pass("")
	return keys, more, nil
}

// readMarker looks up the marker of a directory, and notes whether that is goosefs's own. Its Key is empty if there is none to read.
func (u *UFS) readMarker(ctx context.Context, dir string) (store.Object, marking, error) {
	name, asked := dir+"/", time.Now()
	if dir == "" {
		name = ""
	}
	o, err := u.head(ctx, "stat", name)
	if unreadable(err) {
		o, err = store.Object{}, nil
	}
	if err != nil {
		return o, marking{mark: never}, err
	}
	m := u.markings.update(u.folder(dir), func(m *marking) {
		if o.Key == "" && m.confirmed.After(asked) { // it has been written meanwhile
			return
		}
		m.s3fs = store.MadeDirectory(o.Metadata)
		if m.own, m.read = o.Metadata[madeKey] != "", max(m.marker, o.LastModified.Unix()); m.own {
			m.confirmed = asked
		}
	})
	return o, m, nil
}

// unreadable reports whether the store has nothing to tell of one object. It may be listed all the same.
func unreadable(err error) bool {
	return ufs.Errno(err) == syscall.ENOENT || ufs.Refused(err)
}

// describedAt returns the time up to which a HEAD has shown the attributes of an object. The store's times are whole seconds, so an object
// that is new could change again without getting a later one.
func describedAt(o store.Object) time.Time {
	modified := o.LastModified.Truncate(time.Second)
	if !o.Date.Truncate(time.Second).After(modified) {
		return modified.Add(-time.Millisecond)
	}
	return modified
}

func (u *UFS) describeDir(ctx context.Context, name string, e *ufs.Info) error {
	if u.CheckName("stat", name+"/") != nil {
		return nil
	}
	o, _, err := u.readMarker(ctx, name)
	if e.Described = time.Unix(u.clock.now()-1, 0); o.Key != "" {
		e.ModTime, e.Attributes, e.Described = o.LastModified, store.DecodeAttributes(o.Metadata), describedAt(o)
	}
	return err
}

func (u *UFS) describeFile(ctx context.Context, name string, e *ufs.Info) error {
	const op = "stat"
	for range 3 {
		o, err := u.head(ctx, op, name)
		if unreadable(err) {
			e.Described = e.ModTime
			return nil
		} else if err != nil {
			return err
		}
		found := u.info(name, o)
		if u.pinOf(o).etag == "" || found.Version == e.Version { // what a HEAD lacks stays as it was listed
			found = *e
		}
		found.Attributes, found.Described = store.DecodeAttributes(o.Metadata), describedAt(o)
		if store.IsLink(o.Metadata) {
			found.Attributes, err = u.readLink(ctx, name, found)
		}
		switch errno := ufs.Errno(err); {
		case errno == syscall.ESTALE || errno == syscall.ENOENT:
			continue
		case unreadable(err):
			found.Omitted = err
		case err != nil:
			return err
		}
		*e = found
		return nil
	}
	return u.unsettled(change{op: op, name: name})
}

// readLink adds the target to the attributes of a link. An object whose content cannot be a target is a file without attributes.
func (u *UFS) readLink(ctx context.Context, name string, link ufs.Info) (*ufs.Attributes, error) {
	if link.Size == 0 || link.Size > longestTarget {
		return nil, nil
	}
	body, err := u.Open(ctx, name, link.Version, 0, link.Size)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	target, err := io.ReadAll(body)
	if err != nil || slices.Contains(target, 0) {
		return nil, err
	}
	link.Attributes.Link = string(target)
	return link.Attributes, nil
}
