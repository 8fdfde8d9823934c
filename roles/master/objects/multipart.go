package objects

import (
	"cmp"
	"context"
	"math"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// StartMultipart begins an upload in parts.
func (s *Service) StartMultipart(ctx context.Context, req *clusterpb.StartMultipartRequest) (*clusterpb.MultipartUpload, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	c := metastore.StartMultipart{Header: core.WithOperation(s.core.HeaderOf(ctx, nil), req.GetOperation()), Path: req.GetPath()}
	_, err := s.lookUpName(ctx, c.Path, usualAge, core.Persists(s.writeType(ctx, path.Clean(c.Path))))
	if err == nil {
		err = s.core.CheckWritable("write", path.Clean(c.Path), false)
	}
	if err == nil {
		err = s.checkStorable(ctx, path.Clean(c.Path), req.GetDescription())
	}
	if err == nil {
		c.Description, err = encodeDescription(c.Path, req.GetDescription())
	}
	if err != nil {
		return nil, err
	}
	result, err := s.core.Propose(ctx, c)
	if err != nil {
		return nil, err
	}
	return &clusterpb.MultipartUpload{Path: result.Path, Id: result.Reserved}, nil
}

// owns says whether the caller may use an upload: its parts may hold what others must not read.
func (s *Service) owns(ctx context.Context, u metastore.Multipart) bool {
	return s.core.Rights.IsSuperuser(ctx) || u.Owner == s.core.HeaderOf(ctx, nil).User
}

// ownUpload finds an upload that the caller may use.
func (s *Service) ownUpload(ctx context.Context, p string, id int64) (metastore.Multipart, error) {
	u, err := s.core.Store.Multipart(path.Clean(p), id)
	if err == nil && !s.owns(ctx, u) {
		err = metastore.NewError("upload", p, syscall.EACCES, "Permission denied: the upload of %s is that of %s", p, u.Owner)
	}
	return u, err
}

// ownID checks that an id is reserved, and for the caller.
func (s *Service) ownID(ctx context.Context, p string, id int64) error {
	if !s.core.Store.Reserved(id) {
		return metastore.NewError("upload", p, syscall.EAGAIN, "The id of a part of %s is not reserved: upload the part again", p)
	}
	return s.core.Rights.AllowRead(ctx, id)
}

// changeUpload applies a command about an upload of the caller's. check comes first, unless the command is repeated.
func (s *Service) changeUpload(ctx context.Context, h metastore.Header, p string, id int64, c writeback.Command, check func() error) (*clusterpb.ObjectsReply, error) {
	err := s.core.Confirm(ctx)
	if err == nil && !s.core.Applied(h.OpID) {
		if _, err = s.ownUpload(ctx, p, id); err == nil {
			err = check()
		}
	}
	if err == nil {
		_, err = s.core.Propose(ctx, c)
	}
	return &clusterpb.ObjectsReply{}, err
}

// AddPart gives an upload a part that was written under a reserved id.
func (s *Service) AddPart(ctx context.Context, req *clusterpb.AddPartRequest) (*clusterpb.ObjectsReply, error) {
	description, err := encodeDescription(req.GetPath(), req.GetDescription())
	if err != nil {
		return nil, err
	}
	part := metastore.UploadedPart{
		Number: req.GetNumber(), ID: req.GetBytes().GetId(), Length: req.GetBytes().GetSize(), BlockSize: s.blockSize, Description: description,
	}
	c := metastore.AddPart{Header: core.WithOperation(s.core.Header(), req.GetOperation()), Path: path.Clean(req.GetPath()), Upload: req.GetUpload(), Part: part}
	return s.changeUpload(ctx, c.Header, c.Path, c.Upload, c, func() error {
		if err := s.ownID(ctx, c.Path, part.ID); err != nil {
			return err
		}
		if s.core.Store.PartRecord(c.Upload, part.ID) != nil { // the command compares the length
			return s.core.CheckQuota(ctx, c.Path, part.Length)
		}
		return cmp.Or(s.core.Workers.CheckLength(c.Path, part.ID, part.BlockSize, part.Length), s.core.CheckQuota(ctx, c.Path, part.Length))
	})
}

// AbortMultipart removes an upload and frees its parts.
func (s *Service) AbortMultipart(ctx context.Context, req *clusterpb.AbortMultipartRequest) (*clusterpb.ObjectsReply, error) {
	c := metastore.AbortMultipart{Header: core.WithOperation(s.core.Header(), req.GetOperation()), Path: path.Clean(req.GetPath()), Upload: req.GetUpload()}
	return s.changeUpload(ctx, c.Header, c.Path, c.Upload, c, func() error { return nil })
}

// checkParts adds up the parts that a command joins. It refuses those that the workers have lost: the file would replace a whole one.
func (s *Service) checkParts(c metastore.PutObject) (length int64, err error) {
	chosen := slices.Sorted(slices.Values(c.Parts))
	for _, p := range s.core.Store.UploadedParts(c.Upload, 0, metastore.MaxPartNumber) {
		if _, is := slices.BinarySearch(chosen, p.ID); !is {
			continue
		}
		length += p.Length
		if r := s.core.Store.PartRecord(c.Upload, p.ID); r != nil && r.Receipt != "" {
			continue
		}
		if _, lost := s.core.Workers.FirstLostBlock(&metastore.Inode{ID: p.ID, Length: p.Length, BlockSize: p.BlockSize, Completed: true, Persistence: metastore.ToBePersisted}, s.core.Now()); lost {
			return 0, metastore.NewError("put", c.Path, syscall.ENODATA, "The worker that had part %d of %s is lost: upload the part again", p.Number, c.Path)
		}
	}
	return length, nil
}

func uploadMessage(u metastore.Multipart) *clusterpb.MultipartUpload {
	return &clusterpb.MultipartUpload{Path: u.Path, Id: u.ID, Owner: u.Owner, StartedMs: u.Started, Description: wire.DecodeDescription(u.Description)}
}

// ListParts describes an upload, and lists its parts.
func (s *Service) ListParts(ctx context.Context, req *clusterpb.ListPartsRequest) (*clusterpb.PartPage, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	u, err := s.ownUpload(ctx, req.GetPath(), req.GetUpload())
	if err != nil {
		return nil, err
	}
	limit := max(int(req.GetLimit()), 0)
	parts := s.core.Store.UploadedParts(u.ID, req.GetAfter(), limit+1)
	page := &clusterpb.PartPage{Upload: uploadMessage(u), Truncated: len(parts) > limit}
	for _, p := range parts[:min(len(parts), limit)] {
		page.Parts = append(page.Parts, &clusterpb.UploadedPart{Number: p.Number, Id: p.ID, Length: p.Length, ModifiedMs: p.Time, Description: wire.DecodeDescription(p.Description)})
	}
	return page, nil
}

// ListMultiparts lists the uploads below a directory that the caller may use.
func (s *Service) ListMultiparts(ctx context.Context, req *clusterpb.ListMultipartsRequest) (*clusterpb.MultipartPage, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	dir, limit := strings.TrimSuffix(path.Clean(req.GetPath()), "/")+"/", min(max(int(req.GetLimit()), 0), maxListed)
	after := metastore.Multipart{Path: dir + req.GetAfterKey(), ID: cmp.Or(req.GetAfterUpload(), math.MaxInt64)}
	page := &clusterpb.MultipartPage{}
	for u := range multiparts(s.core.Store, dir+req.GetPrefix(), after) {
		if !s.owns(ctx, u) {
			continue
		}
		if page.Truncated = len(page.Uploads) == limit; page.Truncated {
			break
		}
		u.Description = nil
		listed := uploadMessage(u)
		if req.GetSizes() {
			listed.IdleMs, listed.Bytes = s.core.Now().UnixMilli()-u.Touched, bytesOf(s.core.Store, u)
		}
		page.Uploads = append(page.Uploads, listed)
	}
	return page, nil
}
