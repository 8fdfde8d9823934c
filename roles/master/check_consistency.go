package master

import (
	"context"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/fserr"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/nspath"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/wire/pb"
)

// mostInconsistent is how many paths one answer names.
const mostInconsistent = 10_000

// CheckConsistency names what the namespace knows otherwise than the under file system has it, at a path and below. It
// changes nothing. What was never listed is not missed.
func (s *fileService) CheckConsistency(ctx context.Context, req *pb.CheckConsistencyPRequest) (*pb.CheckConsistencyPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetPath(), metasync.AnyAge)
	if err != nil {
		return nil, err
	}
	if r.Inode == nil {
		return nil, r.Absent("check")
	}
	c := &consistencyCheck{core: s.core}
	if r.Inode.Dir {
		err = c.directory(ctx, r)
	} else {
		err = c.file(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(c.wrong)
	return &pb.CheckConsistencyPResponse{InconsistentPaths: c.wrong}, nil
}

type consistencyCheck struct {
	core  *core.Core
	wrong []string
}

// pending says whether the under file system has yet to follow a change of a path.
func (c *consistencyCheck) pending(p string) bool {
	r, err := c.core.Store.Resolve(p)
	return err == nil && (r.Pending || metasync.AwaitsKeys(c.core.Store, r))
}

func (c *consistencyCheck) add(p string) error {
	if len(c.wrong) == mostInconsistent {
		return &metastore.Error{
			Text: "More than 10000 paths are inconsistent: check smaller directories, or bring all up to date by goosefs fs loadMetadata -R -F",
			Err:  fserr.Path("check", p, syscall.E2BIG),
		}
	}
	c.wrong = append(c.wrong, p)
	return nil
}

func (c *consistencyCheck) file(ctx context.Context, r metastore.Resolution) error {
	if metasync.NotInUFS(*r.Inode) || r.Mount.ID == 0 || r.Pending || frozen.IsSnapshot(r.Mount.UFS) {
		return nil
	}
	src, err := c.core.Sources.Get(r.Mount)
	if err != nil {
		return err
	}
	same := false
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
		info, err := u.Stat(ctx, r.Rel)
		same = err == nil && (metasync.EntryOf(info).Same(r.Inode) || isCopy(ctx, u, r, info))
		return err
	})
	if err != nil && fserr.Errno(err) != syscall.ENOENT {
		return err
	}
	if !same {
		return c.add(r.Path)
	}
	return nil
}

// isCopy says whether an object of a bucket only got another token when its directory was moved.
func isCopy(ctx context.Context, u ufs.UFS, r metastore.Resolution, now ufs.Info) bool {
	_, bucket := u.(ufs.Flat)
	comparer, able := u.(ufs.Comparer)
	old := ufs.Info{Size: r.Inode.Length, Version: ufs.Version(r.Inode.Version)}
	return bucket && able && metasync.SameButVersion(r.Inode, now) && comparer.Unchanged(ctx, r.Rel, old, now)
}

// directory compares what is known of a directory with its listing, and then what is below it.
func (c *consistencyCheck) directory(ctx context.Context, r metastore.Resolution) error {
	if frozen.IsSnapshot(r.Mount.UFS) { // it is meant to differ
		return nil
	}
	listed, known, err := c.list(ctx, r)
	if err != nil {
		return err
	}
	for after := ""; ; {
		children, err := c.core.Store.List(r.Inode.ID, after, core.ListPage)
		if err != nil || ctx.Err() != nil {
			return ctx.Err() // it was removed just now, or nobody waits any more
		}
		for i := range children {
			n := &children[i]
			after = n.Name
			p := nspath.Child(r.Path, n.Name)
			entry, there := listed[n.Name]
			delete(listed, n.Name)
			if known && n.MountID == 0 && !metasync.NotInUFS(*n) && !(there && (entry == nil || entry.Same(n))) && !c.pending(p) {
				if err := c.differs(ctx, p, n, entry); err != nil {
					return err
				}
				continue
			}
			if !n.Dir {
				continue
			}
			below, err := c.core.Store.Resolve(p)
			if err == nil && below.Inode != nil && below.Inode.Dir {
				err = c.directory(ctx, below)
			}
			if err != nil {
				return err
			}
		}
		if len(children) < core.ListPage {
			break
		}
	}
	if !r.Inode.ChildrenLoaded {
		return nil
	}
	for name, entry := range listed {
		if p := nspath.Child(r.Path, name); entry != nil && !c.pending(p) && !r.Mount.Arriving(p) {
			if err := c.add(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// differs notes a path that a listing has otherwise, or not at all. A file of the same length gets a closer look.
func (c *consistencyCheck) differs(ctx context.Context, p string, n *metastore.Inode, listed *metastore.Entry) error {
	if listed == nil || listed.Dir || n.Dir || listed.Length != n.Length {
		return c.add(p)
	}
	r, err := c.core.Store.Resolve(p)
	if err != nil || r.Inode == nil || r.Inode.Dir {
		return err
	}
	return c.file(ctx, r)
}

// list is what the under file system has in a directory, with nil for what cannot be shown; known is false if none could have it.
func (c *consistencyCheck) list(ctx context.Context, r metastore.Resolution) (entries map[string]*metastore.Entry, known bool, err error) {
	if r.Mount.ID == 0 || metasync.NotInUFS(*r.Inode) || r.Unstored {
		return nil, false, nil
	}
	src, err := c.core.Sources.Get(r.Mount)
	if err != nil {
		return nil, false, err
	}
	entries = make(map[string]*metastore.Entry)
	err = src.CallFor(ctx, metasync.ListLimit, func(ctx context.Context, u ufs.UFS) error {
		for info, err := range u.List(ctx, r.Rel) {
			if err != nil {
				return err
			}
			if entries[info.Name] = nil; info.Omitted == nil {
				entries[info.Name] = new(metasync.EntryOf(info))
			}
		}
		return nil
	})
	if fserr.Errno(err) == syscall.ENOENT && metasync.AwaitsKeys(c.core.Store, r) {
		return nil, false, nil
	}
	return entries, err == nil, err
}
