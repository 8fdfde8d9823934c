package snapshots

import (
	"context"
	"io"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"
)

// bucket is a source that may keep old versions: see package object.
type bucket interface {
	FindAndList(ctx context.Context, dir string, files []ufs.Sought, current func(ufs.Info)) (unversioned string, err error)
	ListAt(ctx context.Context, dir string, at time.Time) (entries []ufs.Info, undated []string, err error)
	ExistedAt(ctx context.Context, names []string, at time.Time) ([]bool, error)
	ExistedAround(ctx context.Context, names []string, at time.Time) ([]bool, error)
	MayHaveExpired(ctx context.Context, names []string, age time.Duration) (rule string, err error)
	StatDeleted(ctx context.Context, name string) (ufs.Info, error)
	CheckReadByID(ctx context.Context, o ufs.Object) error
}

// whyNotByID says why the source refuses to read the items by their versions' ids; it is empty if it does not.
func (s *Service) whyNotByID(ctx context.Context, dir metastore.Resolution, items []item) string {
	i := slices.IndexFunc(items, func(it item) bool { return it.hasBytes() })
	err := s.Leader.Read(ctx, dir.Mount, func(ctx context.Context, u ufs.UFS) error {
		if b, is := u.(bucket); is && i >= 0 {
			return b.CheckReadByID(ctx, items[i].object(below(dir.Path, dir.Mount.Path)))
		}
		return nil
	})
	if ufs.Refused(err) {
		return err.Error()
	}
	return ""
}

// object returns an item's object, if its tree is that directory of the source.
func (it *item) object(dir string) ufs.Object {
	return ufs.Object{Name: path.Join(dir, it.Path), Version: ufs.Version(it.Version)}
}

// find looks in a directory of a source for the items that have bytes, and calls found for each. unversioned says why the source keeps no
// old versions. listed gets the current objects of a bucket.
func (s *Service) find(ctx context.Context, source metastore.Mount, dir string, items []item, listed func(rel string, is ufs.Info), found func(*item, ufs.Sought)) (unversioned string, err error) {
	var sought []*item
	for i := range items {
		if items[i].hasBytes() {
			sought = append(sought, &items[i])
		}
	}
	slices.SortFunc(sought, func(a, b *item) int { return strings.Compare(a.Path, b.Path) })
	files := make([]ufs.Sought, len(sought))
	for i, it := range sought {
		files[i].Object = it.object(dir)
	}
	err = s.Leader.Read(ctx, source, func(ctx context.Context, u ufs.UFS) (err error) {
		if b, is := u.(bucket); is {
			unversioned, err = b.FindAndList(ctx, dir, files, func(info ufs.Info) { listed(below(info.Name, dir), info) })
			return err
		}
		unversioned = "the source keeps no old versions"
		return findCurrent(ctx, u, files)
	})
	if err != nil {
		return "", err
	}
	for i, it := range sought {
		found(it, files[i])
	}
	return unversioned, nil
}

// findCurrent lists the directories of some files. Where a listing shows another version, it reads a byte: that may be a new name for
// the same bytes.
func findCurrent(ctx context.Context, u ufs.UFS, files []ufs.Sought) error {
	dirs := map[string]map[string]*ufs.Sought{}
	for i, f := range files {
		dir := ufs.Parent(f.Name)
		if dirs[dir] == nil {
			dirs[dir] = map[string]*ufs.Sought{}
		}
		dirs[dir][ufs.Base(f.Name)] = &files[i]
	}
	for dir, names := range dirs {
		var doubtful []*ufs.Sought
		for info, err := range u.List(ctx, dir) {
			if err != nil && !gone(err) {
				return err
			}
			f := names[info.Name]
			if f == nil || info.Dir {
				continue
			}
			if f.Readable = info.Version == f.Version; !f.Readable {
				doubtful = append(doubtful, f)
			}
		}
		for _, f := range doubtful {
			err := readByte(ctx, u, f.Object)
			if f.Readable = err == nil; err != nil && !gone(err) && !ufs.Refused(err) {
				return err
			}
		}
	}
	return nil
}

func readByte(ctx context.Context, u ufs.UFS, o ufs.Object) error {
	r, err := u.Open(ctx, o.Name, o.Version, 0, 1)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, r) // to its end, so that the connection is used again
	return err
}

func gone(err error) bool {
	errno := ufs.Errno(err)
	return errno == syscall.ENOENT || errno == syscall.ENOTDIR || errno == syscall.ESTALE
}

// VerifySnapshot says which files of a snapshot cannot be read from its source now.
func (s *Service) VerifySnapshot(ctx context.Context, req *clusterpb.SnapshotName) (*clusterpb.VerifiedSnapshot, error) {
	tree, err := s.read(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	source, dir := SourceOf(s.Store, tree.Mount, "")
	if frozen.IsSnapshot(source.UFS) {
		return nil, errNoSource(tree.Mount)
	}
	var items []item
	walk(tree, func(rel string, n *metastore.Inode) bool {
		items = append(items, itemOf(rel, n))
		return true
	})
	reply := &clusterpb.VerifiedSnapshot{}
	reply.Files, _ = count(items)
	var files []*item
	reply.Unversioned, err = s.find(ctx, source, dir, items, func(string, ufs.Info) {}, func(it *item, _ ufs.Sought) { files = append(files, it) })
	if err != nil {
		return nil, err
	}
	for batch := range slices.Chunk(files, probeBatch) {
		failures, err := s.probe(ctx, source, dir, batch)
		if err != nil {
			return nil, err
		}
		for i, failure := range failures {
			if failure != nil {
				s.noteUnreadable(reply, tree.Path, batch[i].Path, failure)
			}
		}
	}
	return reply, nil
}

const (
	probeBatch = 10_000 // files within one time limit
)

// probe reads one byte of each file, and returns why each cannot be read, or nil. No listing shows policies, keys and archive tiers.
func (s *Service) probe(ctx context.Context, source metastore.Mount, dir string, files []*item) (failures []error, err error) {
	failures = make([]error, len(files))
	return failures, s.Leader.Read(ctx, source, func(ctx context.Context, u ufs.UFS) error {
		l, _ := link.Of(u, link.Options{})
		group, ctx := l.Group(ctx)
		for i, it := range files {
			group.Go(func() error {
				if failures[i] = readByte(ctx, u, it.object(dir)); gone(failures[i]) || ufs.Refused(failures[i]) {
					return nil
				}
				return failures[i]
			})
		}
		return group.Wait()
	})
}

func (s *Service) noteUnreadable(reply *clusterpb.VerifiedSnapshot, root, rel string, failure error) {
	r, err := s.Store.Resolve(path.Join(root, rel))
	f := &clusterpb.GoneFile{Path: rel, Cached: err == nil && r.Inode != nil && s.Leader.Cached(r.Inode)}
	if !gone(failure) {
		f.Refusal = failure.Error()
	}
	if reply.Gone++; f.Cached {
		reply.Cached++
	}
	if len(reply.First) < mostNamed {
		reply.First = append(reply.First, f)
	}
}
