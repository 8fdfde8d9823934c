package object

import (
	"context"
	"slices"
	"strings"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

var _ ufs.Versioner = (*UFS)(nil)

const (
	// nullID is the id of a version that was written while its bucket had no versioning. It lasts only while versioning is on.
	nullID = "null"

	rangeKeys    = 20 * mostKeys // files of one range of keys, which has a listing of its own
	rangesAtOnce = 16
)

// FindVersions implements [ufs.Versioner]. A file is found by its ETag and length, so the mount need not read by version ids.
func (u *UFS) FindVersions(ctx context.Context, dir string, files []ufs.Sought) (unversioned string, err error) {
	const op = "list"
	if dir, err = u.enter(ctx, op, dir); err != nil {
		return "", err
	}
	var versioning minio.BucketVersioningConfiguration
	err = u.do(ctx, op, dir, func(ctx context.Context, _ *call) (err error) {
		versioning, err = u.store.GetBucketVersioning(ctx, u.opt.Bucket)
		return err
	})
	switch {
	case ufs.Retryable(err) || ctx.Err() != nil:
		return "", err
	case err == nil && versioning.Status == "":
		return "the bucket has no versioning", u.findCurrent(ctx, dir, files)
	case err != nil: // the keys may still be allowed to list versions
		unversioned = "the store does not say whether the bucket has versioning: " + err.Error()
	case !versioning.Enabled():
		unversioned = "the bucket's versioning is suspended"
	}
	if err = u.findAmongVersions(ctx, dir, files, versioning.Enabled()); err == nil {
		err = u.tryReadByID(ctx, files)
	}
	if err == nil || ufs.Retryable(err) || ctx.Err() != nil {
		return unversioned, err
	}
	return "old versions cannot be listed or read: " + err.Error(), u.findCurrent(ctx, dir, files)
}

// findCurrent looks for files among the current objects.
func (u *UFS) findCurrent(ctx context.Context, dir string, files []ufs.Sought) error {
	m := u.newMatcher(files, false)
	for o, err := range u.keys(ctx, "list", dir, u.folder(dir)) {
		if err != nil {
			return err
		}
		o.IsLatest, o.VersionID = true, ""
		m.add(o)
	}
	return m.findMoved(ctx)
}

// findAmongVersions looks for files among all versions. Where the store lists by key, it lists several ranges at once.
func (u *UFS) findAmongVersions(ctx context.Context, dir string, files []ufs.Sought, nullLasts bool) error {
	size := rangeKeys
	if u.keeps(byKey) == 0 {
		size = len(files)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(rangesAtOnce)
	for from := 0; from < len(files); from += size {
		to := min(from+size, len(files))
		list, last := minio.ListObjectsOptions{Prefix: u.folder(dir), Recursive: true, MaxKeys: mostKeys, WithVersions: true}, ""
		if from > 0 {
			list.StartAfter = u.key(files[from-1].Name)
		}
		if to < len(files) {
			last = u.key(files[to-1].Name)
		}
		group.Go(func() error {
			m := u.newMatcher(files[from:to], nullLasts)
			err := u.doLong(ctx, "list", dir, func(ctx context.Context, _ *call) error {
				for o := range u.store.ListObjectsIter(ctx, u.opt.Bucket, list) {
					if o.Err != nil {
						return o.Err
					}
					if o.IsDeleteMarker { // some stores list those first
						continue
					}
					if last != "" && o.Key > last {
						break
					}
					m.add(o)
				}
				return ctx.Err()
			})
			if err != nil {
				return err
			}
			return m.findMoved(ctx)
		})
	}
	return group.Wait()
}

// tryReadByID reads one byte of one file by its id. Keys may lack the right to, and a store may list ids that it does not serve.
func (u *UFS) tryReadByID(ctx context.Context, files []ufs.Sought) error {
	for _, f := range files {
		if p, ok := parsePin(f.Lasting); ok && p.size > 0 {
			_, err := u.pinNow(ctx, f.Name, f.Lasting)
			if err != nil && strings.Contains(err.Error(), isArchived) { // so the id was understood
				return nil
			}
			return err
		}
	}
	return nil
}

// matcher compares a listing with files, which are sorted by name.
type matcher struct {
	u         *UFS
	files     []ufs.Sought
	nullLasts bool
	others    map[int]pin // by file: the current object, if it has the same length and another ETag
}

func (u *UFS) newMatcher(files []ufs.Sought, nullLasts bool) *matcher {
	for i := range files {
		files[i].Readable, files[i].Lasting = false, ""
	}
	return &matcher{u: u, files: files, nullLasts: nullLasts, others: map[int]pin{}}
}

// add takes one version of an object. Of several with a file's bytes, the one with its id counts, or else the current one.
func (m *matcher) add(o minio.ObjectInfo) {
	name, inside := strings.CutPrefix(o.Key, m.u.prefix)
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
	case want.id == have.id || o.IsLatest && (want.id == "" || have.id == ""):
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
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readsAtOnce)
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
