package master

import (
	"context"
	"slices"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// sumsOfPage is how many entries and blocks are looked at for the sums of all directories of a page.
const sumsOfPage = 50_000

// pager lists parts of directories. A page costs the same however large its directory is, unless it is asked for by the name behind it.
type pager struct {
	core *core.Core
}

func (p pager) page(ctx context.Context, req *clusterpb.ListPageRequest) (*clusterpb.ListedPage, error) {
	most := int(req.GetMost())
	if most < 0 || most > pageEntries {
		return nil, metastore.PathError("list", req.GetPath(), syscall.EINVAL)
	}
	r, err := p.resolve(ctx, req)
	if err != nil {
		return nil, err
	}
	page := &clusterpb.ListedPage{Info: p.core.FileInfo(r.Inode, r.Path, r.Mount, r.UFSPath)}
	if !r.Inode.Dir || most == 0 {
		return page, nil
	}
	var children []metastore.Inode
	if before := string(req.GetBefore()); before != "" {
		children, err = p.lastBefore(ctx, r.Inode.ID, before, most)
	} else {
		children, err = p.core.Store.List(r.Inode.ID, string(req.GetAfter()), most)
	}
	dirs := 0
	for _, n := range children {
		if n.Dir {
			dirs++
		}
	}
	for i := range children {
		n, at := &children[i], metastore.ChildPath(r.Path, children[i].Name)
		e := &clusterpb.PageEntry{Info: p.core.FileInfo(n, at, p.core.Store.MountAt(at), "")}
		if e.Info.BlockIds, e.Info.FileBlockInfos = nil, nil; n.Dir {
			left := int64(sumsOfPage / dirs)
			p.sum(ctx, e, n, at, &left)
		}
		page.Entries = append(page.Entries, e)
	}
	return page, err
}

// resolve finds the path. Its children are loaded only if some are wanted.
func (p pager) resolve(ctx context.Context, req *clusterpb.ListPageRequest) (r metastore.Resolution, err error) {
	if err := p.core.Confirm(ctx); err != nil {
		return r, err
	}
	age := p.core.MaxAgeFor(req.GetPath(), &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: req.SyncIntervalMs})
	if req.GetMost() == 0 {
		r, err = p.core.Metadata.Stat(ctx, req.GetPath(), age)
	} else {
		r, err = p.core.Metadata.Prepare(ctx, req.GetPath(), age)
	}
	if err == nil && r.Inode == nil {
		err = r.Absent("list")
	}
	return r, err
}

// lastBefore lists the last children before a name. The store lists only forward.
func (p pager) lastBefore(ctx context.Context, dir int64, before string, most int) (last []metastore.Inode, err error) {
	for after := ""; ctx.Err() == nil; after = last[len(last)-1].Name {
		some, err := p.core.Store.List(dir, after, pageEntries)
		some = slices.DeleteFunc(some, func(n metastore.Inode) bool { return n.Name >= before })
		last = append(last, some...)
		if last = last[max(0, len(last)-most):]; err != nil || len(some) < pageEntries {
			return last, err
		}
	}
	return nil, ctx.Err()
}

// sum adds the known files below a directory to e, as far as the caller may list them and left lasts. It asks no under file system.
func (p pager) sum(ctx context.Context, e *clusterpb.PageEntry, dir *metastore.Inode, at string, left *int64) {
	if *left <= 0 || p.core.Rights.Allow(ctx, &clusterpb.ListPageRequest{Path: at}) != nil {
		e.Partial = true
		return
	}
	children, err := p.core.Store.List(dir.ID, "", int(*left))
	*left -= int64(len(children))
	if err != nil || int64(len(children)) < dir.Children || !dir.ChildrenLoaded && dir.Persistence == metastore.Persisted {
		e.Partial = true
	}
	for i := range children {
		switch n := &children[i]; {
		case n.Dir:
			p.sum(ctx, e, n, metastore.ChildPath(at, n.Name), left)
		case n.Symlink != "":
		case n.Length > 0 && !core.BlocksListed(n), *left < 0:
			e.Partial = true
		default:
			blocks, cached := p.core.Workers.Locate(n.ContentID(), n.Length, n.BlockSize, p.core.Options.StripeSize)
			*left -= max(0, int64(len(blocks))-1)
			e.Files, e.Bytes, e.Cached = e.Files+1, e.Bytes+n.Length, e.Cached+min(cached, n.Length)
		}
	}
}
