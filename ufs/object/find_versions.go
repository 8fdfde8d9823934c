package object

import (
	"context"
	"io"
	"slices"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

var _ ufs.Versioner = (*UFS)(nil)

// nullID is the id of a version that was written while its bucket had no versioning. It lasts only while versioning is on.
const nullID = "null"

// FindAndList looks for files below a directory by listings, and changes them in place. They are sorted by name. A file is found by its ETag
// and length, so the mount need not read by version ids. unversioned says why the store keeps no old versions, or does not show them; it is
// empty if it does.
//
// current, unless it is nil, gets the current objects and directory markers of the listing, with their whole names, in no order, and perhaps
// twice for an object.
func (u *UFS) FindAndList(ctx context.Context, dir string, files []ufs.Sought, current func(ufs.Info)) (unversioned string, err error) {
	if dir, err = u.enter(ctx, "list", dir); err != nil {
		return "", err
	}
	versioning, err := u.versioning(ctx, dir)
	switch {
	case ufs.Retryable(err) || ctx.Err() != nil:
		return "", err
	case err == nil && !versioning.Configured:
		return "the bucket has no versioning", u.findCurrent(ctx, dir, files, current)
	case err != nil: // the keys may still be allowed to list versions
		unversioned = "the store does not say whether the bucket has versioning: " + err.Error()
	case !versioning.Enabled:
		unversioned = "the bucket's versioning is suspended"
	}
	if err = u.findAmongVersions(ctx, dir, files, versioning.Enabled, current); err == nil {
		err = u.tryReadByID(ctx, files)
	}
	if err == nil || ufs.Retryable(err) || ctx.Err() != nil {
		return unversioned, err
	}
	return "old versions cannot be listed or read: " + err.Error(), u.findCurrent(ctx, dir, files, current)
}

func (u *UFS) versioning(ctx context.Context, dir string) (state store.Versioning, err error) {
	err = u.do(ctx, "list", dir, func(ctx context.Context) (err error) {
		state, err = u.store.Versioning(ctx)
		u.noteServer(state.Server)
		return err
	})
	return state, err
}

// findCurrent looks for files among the current objects.
func (u *UFS) findCurrent(ctx context.Context, dir string, files []ufs.Sought, current func(ufs.Info)) error {
	m := u.newMatcher(files, false, current)
	for o, err := range u.objects(ctx, "list", dir, query{prefix: u.folder(dir), flat: true, ahead: true}) {
		if err != nil {
			return err
		}
		o.IsLatest, o.VersionID = true, ""
		m.add(o)
	}
	return m.findMoved(ctx)
}

// findAmongVersions looks for files among all versions.
func (u *UFS) findAmongVersions(ctx context.Context, dir string, files []ufs.Sought, nullLasts bool, current func(ufs.Info)) error {
	open := func(after string) rangeStream[store.Object] {
		next := u.versionStream("list", dir, store.Query{Prefix: u.folder(dir), Flat: true, StartAfter: after})
		return func(ctx context.Context) (rangePage[store.Object], error) {
			page, err := next(ctx)
			page.Items = slices.DeleteFunc(page.Items, func(o store.Object) bool { return o.IsDeleteMarker }) // some stores list those first
			return page, err
		}
	}
	all := rangeSource[store.Object]{Open: open, Key: func(o store.Object) string { return o.Key }, Splits: u.splits}
	m := u.newMatcher(files, nullLasts, current)
	for o, err := range itemsOf(listInRanges(link.WithPriority(ctx, link.Bulk), all)) {
		if err != nil {
			return err
		}
		m.add(o)
	}
	return m.findMoved(ctx)
}

// tryReadByID reads one byte of one file by its id. Keys may lack the right to, and a store may list ids that it does not serve.
func (u *UFS) tryReadByID(ctx context.Context, files []ufs.Sought) error {
	for _, f := range files {
		if p, ok := parsePin(f.Lasting); ok && p.size > 0 {
			return u.CheckReadByID(ctx, ufs.Object{Name: f.Name, Version: f.Lasting})
		}
	}
	return nil
}

// CheckReadByID returns an error if a version has an id and bytes, and the store does not serve it by that id.
func (u *UFS) CheckReadByID(ctx context.Context, o ufs.Object) error {
	p, _ := parsePin(o.Version)
	if p.id == "" || p.size == 0 {
		return nil
	}
	r := &reader{u: u, ctx: ctx, name: o.Name, pin: p, n: 1}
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
	u         *UFS
	files     []ufs.Sought
	nullLasts bool
	current   func(ufs.Info) // may be nil
	others    map[int]pin    // by file: the current object, if it has the same length and another ETag
}

func (u *UFS) newMatcher(files []ufs.Sought, nullLasts bool, current func(ufs.Info)) *matcher {
	for i := range files {
		files[i].Readable, files[i].Lasting = false, ""
	}
	return &matcher{u: u, files: files, nullLasts: nullLasts, current: current, others: map[int]pin{}}
}

// add takes one version of an object. Of several with a file's bytes, the one with its id counts, or else the current one.
func (m *matcher) add(o store.Object) {
	name, inside := strings.CutPrefix(o.Key, m.u.prefix)
	if m.current != nil && inside && o.IsLatest && listable(name) {
		info := m.u.info(name, o)
		info.Name, info.Dir = strings.CutSuffix(name, "/")
		m.current(info)
	}
	i, sought := slices.BinarySearchFunc(m.files, name, func(f ufs.Sought, name string) int { return strings.Compare(f.Name, name) })
	if !inside || !sought {
		return
	}
	f, have := &m.files[i], m.u.pinOf(o)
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
	group, ctx := m.u.Link().Group(ctx)
	for i, have := range m.others {
		f := &m.files[i]
		if f.Readable || f.Lasting != "" {
			continue
		}
		group.Go(func() error {
			o, err := m.u.head(ctx, "stat", f.Name)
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
