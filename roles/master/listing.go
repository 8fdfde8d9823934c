package master

import (
	"context"
	"iter"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/ufs"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// ListStatus streams the children of a directory, by name, all of one state; a file lists itself. A client that sends a page token may
// get only the next page instead.
func (s *fileService) ListStatus(req *pb.ListStatusPRequest, stream grpc.ServerStreamingServer[pb.ListStatusPResponse]) error {
	ctx := stream.Context()
	o := req.GetOptions()
	if o == nil {
		o = &pb.ListStatusPOptions{}
	}
	read := metasync.ReadOptions{NamesOnly: wire.NamesOnlyAsked(ctx)}
	if o.PageToken != nil {
		cursor, err := ufs.ParseToken(o.PageToken)
		if err != nil {
			return metastore.NewError("list", req.GetPath(), syscall.EINVAL, "Cannot list %s: %v", req.GetPath(), err)
		}
		read.Cursor = &cursor
	}
	if wire.AsksForKnown(ctx) {
		return s.followerList(ctx, req.GetPath(), o, read, stream.Send)
	}
	if err := s.core.Confirm(ctx); err != nil {
		return err
	}
	read.Max = s.core.Settings.MaxAgeForRead(req.GetPath(), o.LoadMetadataType, o.CommonOptions)
	defer s.core.BeginSync(ctx, req.GetPath(), read.Max, true)()
	if o.GetLoadMetadataOnly() {
		r, err := s.core.Metadata.Prepare(ctx, req.GetPath(), read.Max)
		if err == nil && r.Inode == nil {
			err = r.Absent("list")
		}
		return err
	}
	if declinesListing(ctx, s.core, req.GetPath(), read.Max) {
		return nil
	}
	end := s.core.Metadata.BeginListing(req.GetPath(), read.Max)
	page, err := s.core.Metadata.Read(ctx, req.GetPath(), read)
	if err != nil {
		return err
	}
	err = s.sendPage(page, read.Cursor, stream.Send)
	end(page, err == nil)
	grantListed(ctx, s.core, page, read.Max)
	return err
}

// sendPage sends the answer to a listing. next is the cursor behind it.
func (s *fileService) sendPage(page metasync.Page, next *ufs.Cursor, send func(*pb.ListStatusPResponse) error) error {
	if page.Dir.Inode == nil {
		return page.Dir.Absent("list")
	}
	out := &pages{send: send}
	for info := range s.infosOf(page) {
		if err := out.add(info); err != nil {
			return err
		}
	}
	if page.More {
		out.page.NextPageToken = next.Token()
	}
	return out.flush()
}

// infosOf yields children of a directory, placeholders for them, or a file.
func (s *fileService) infosOf(page metasync.Page) iter.Seq[*pb.FileInfo] {
	dir := page.Dir
	children, mountOf := slices.Values(page.Entries), func(n *metastore.Inode) (mounted metastore.Mount) {
		if n.MountID != 0 {
			mounted = s.core.Store.MountAt(metastore.ChildPath(dir.Path, n.Name))
		}
		return mounted
	}
	if page.Whole != nil {
		children, mountOf = page.Whole.Children(), page.Whole.MountOf
	}
	return func(yield func(*pb.FileInfo) bool) {
		if !dir.Inode.Dir {
			yield(s.core.FileInfo(dir.Inode, dir.Path, dir.Mount, dir.UFSPath))
			return
		}
		for n := range children {
			if !yield(childInfo(s.core, dir, n, mountOf(n))) {
				return
			}
		}
		for _, n := range page.Names {
			id := int64(wire.TypedName)
			if n.MayBeLink {
				id = wire.UntypedName
			}
			if !yield(&pb.FileInfo{FileId: &id, Name: &n.Name, Path: new(path.Join(dir.Path, n.Name)), Folder: &n.Dir}) {
				return
			}
		}
	}
}

// pageEntries bounds the entries of one message of a listing, besides its bytes.
const pageEntries = 1000

// pages gathers a listing into messages that clients take.
type pages struct {
	send func(*pb.ListStatusPResponse) error
	page pb.ListStatusPResponse
	size int
}

func (p *pages) add(info *pb.FileInfo) error {
	size := proto.Size(info)
	if len(p.page.FileInfos) == pageEntries || p.size+size > wire.MaxReply {
		if err := p.flush(); err != nil {
			return err
		}
	}
	p.page.FileInfos = append(p.page.FileInfos, info)
	p.size += size
	return nil
}

func (p *pages) flush() error {
	if len(p.page.FileInfos) == 0 && p.page.NextPageToken == nil {
		return nil
	}
	full := &pb.ListStatusPResponse{FileInfos: p.page.FileInfos, NextPageToken: p.page.NextPageToken}
	p.page.FileInfos, p.size = nil, 0
	return p.send(full)
}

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
	age := p.core.Settings.MaxAgeFor(req.GetPath(), &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: req.SyncIntervalMs})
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

// childInfo is a child of the listed directory as clients see it.
func childInfo(co *core.Core, dir metastore.Resolution, n *metastore.Inode, mounted metastore.Mount) *pb.FileInfo {
	p := metastore.ChildPath(dir.Path, n.Name)
	if mounted.ID != 0 {
		return co.FileInfo(n, p, mounted, mounted.UFS)
	}
	ufsPath := ""
	if dir.Mount.ID != 0 {
		ufsPath = metastore.ChildPath(core.TrimSlash(dir.UFSPath), n.Name)
	}
	return co.FileInfo(n, p, dir.Mount, ufsPath)
}
