package master

import (
	"iter"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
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
	read.Max = s.core.MaxAgeForRead(req.GetPath(), o.LoadMetadataType, o.CommonOptions)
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
