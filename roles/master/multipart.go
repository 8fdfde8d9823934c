package master

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"syscall"

	"goosefs/metastore"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// StartMultipart begins an upload in parts.
func (s *objectsService) StartMultipart(ctx context.Context, req *clusterpb.StartMultipartRequest) (*clusterpb.MultipartUpload, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	c := metastore.StartMultipart{Header: withOperation(s.m.headOf(ctx, nil), req.GetOperation()), Path: req.GetPath()}
	_, err := s.lookUpName(ctx, c.Path, s.m.maxAgeFor(c.Path, nil), persists(s.writeType(ctx, clean(c.Path))))
	if err == nil && s.m.options.ReadOnly {
		err = s.m.checkWritable("write", clean(c.Path), false)
	}
	if err == nil {
		c.Description, err = encodeDescription(c.Path, req.GetDescription())
	}
	if err != nil {
		return nil, err
	}
	result, err := s.m.propose(ctx, c)
	if err != nil {
		return nil, err
	}
	return &clusterpb.MultipartUpload{Path: result.Path, Id: result.Reserved}, nil
}

// owns says whether the caller may use an upload: its parts may hold what others must not read.
func (s *objectsService) owns(ctx context.Context, u metastore.Multipart) bool {
	return s.m.checker.IsSuperuser(ctx) || u.Owner == s.m.headOf(ctx, nil).User
}

// ownUpload finds an upload that the caller may use.
func (s *objectsService) ownUpload(ctx context.Context, p string, id int64) (metastore.Multipart, error) {
	u, err := s.m.store.Multipart(clean(p), id)
	if err == nil && !s.owns(ctx, u) {
		err = refusal("upload", p, syscall.EACCES, "Permission denied: the upload of %s is that of %s", p, u.Owner)
	}
	return u, err
}

// changeUpload applies a command about an upload of the caller's. check comes first, unless the command is repeated.
func (s *objectsService) changeUpload(ctx context.Context, h metastore.Header, p string, id int64, c command, check func() error) (*clusterpb.ObjectsReply, error) {
	err := s.m.linearize(ctx)
	if err == nil && !s.m.retryCache.applied(h.OpID, s.m.now()) {
		if _, err = s.ownUpload(ctx, p, id); err == nil {
			err = check()
		}
	}
	if err == nil {
		_, err = s.m.propose(ctx, c)
	}
	return &clusterpb.ObjectsReply{}, err
}

// AddPart gives an upload a part that was written under a reserved id.
func (s *objectsService) AddPart(ctx context.Context, req *clusterpb.AddPartRequest) (*clusterpb.ObjectsReply, error) {
	description, err := encodeDescription(req.GetPath(), req.GetDescription())
	if err != nil {
		return nil, err
	}
	part := metastore.UploadedPart{
		Number: req.GetNumber(), ID: req.GetBytes().GetId(), Length: req.GetBytes().GetSize(), BlockSize: roundBlockSize(0, s.m.options.BlockSize), Description: description,
	}
	c := metastore.AddPart{Header: withOperation(s.m.head(nil), req.GetOperation()), Path: clean(req.GetPath()), Upload: req.GetUpload(), Part: part}
	return s.changeUpload(ctx, c.Header, c.Path, c.Upload, c, func() error {
		return cmp.Or(s.m.registry.CheckLength(c.Path, part.ID, part.BlockSize, part.Length), s.m.checkQuota(ctx, c.Path, part.Length))
	})
}

// AbortMultipart removes an upload and frees its parts.
func (s *objectsService) AbortMultipart(ctx context.Context, req *clusterpb.AbortMultipartRequest) (*clusterpb.ObjectsReply, error) {
	c := metastore.AbortMultipart{Header: withOperation(s.m.head(nil), req.GetOperation()), Path: clean(req.GetPath()), Upload: req.GetUpload()}
	return s.changeUpload(ctx, c.Header, c.Path, c.Upload, c, func() error { return nil })
}

// checkParts adds up the parts that a command joins. It refuses those that the workers have lost: the file would replace a whole one.
func (s *objectsService) checkParts(c metastore.PutObject) (length int64, err error) {
	if !s.m.knowFiles() {
		return 0, refusal("put", c.Path, syscall.ENOTSUP, "Not possible yet: a master or worker runs an older version")
	}
	chosen := slices.Sorted(slices.Values(c.Parts))
	for _, p := range s.m.store.UploadedParts(c.Upload, 0, metastore.MaxPartNumber) {
		if _, is := slices.BinarySearch(chosen, p.ID); !is {
			continue
		}
		if _, lost := s.m.registry.FirstLostBlock(inodeOfPart(metastore.Part{ID: p.ID, Length: p.Length, BlockSize: p.BlockSize}), s.m.now()); lost {
			return 0, refusal("put", c.Path, syscall.ENODATA, "The worker that had part %d of %s is lost: upload the part again", p.Number, c.Path)
		}
		length += p.Length
	}
	return length, nil
}

func uploadMessage(u metastore.Multipart) *clusterpb.MultipartUpload {
	return &clusterpb.MultipartUpload{Path: u.Path, Id: u.ID, Owner: u.Owner, StartedMs: u.Started, Description: wire.DecodeDescription(u.Description)}
}

// ListParts describes an upload, and lists its parts.
func (s *objectsService) ListParts(ctx context.Context, req *clusterpb.ListPartsRequest) (*clusterpb.PartPage, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	u, err := s.ownUpload(ctx, req.GetPath(), req.GetUpload())
	if err != nil {
		return nil, err
	}
	limit := max(int(req.GetLimit()), 0)
	parts := s.m.store.UploadedParts(u.ID, req.GetAfter(), limit+1)
	page := &clusterpb.PartPage{Upload: uploadMessage(u), Truncated: len(parts) > limit}
	for _, p := range parts[:min(len(parts), limit)] {
		page.Parts = append(page.Parts, &clusterpb.UploadedPart{Number: p.Number, Id: p.ID, Length: p.Length, ModifiedMs: p.Time, Description: wire.DecodeDescription(p.Description)})
	}
	return page, nil
}

// ListMultiparts lists the uploads below a directory that the caller may use.
func (s *objectsService) ListMultiparts(ctx context.Context, req *clusterpb.ListMultipartsRequest) (*clusterpb.MultipartPage, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	dir, limit := strings.TrimSuffix(clean(req.GetPath()), "/")+"/", min(max(int(req.GetLimit()), 0), maxListed)
	after := metastore.Multipart{Path: dir + req.GetAfterKey(), ID: cmp.Or(req.GetAfterUpload(), math.MaxInt64)}
	page := &clusterpb.MultipartPage{}
	for u := range multiparts(s.m.store, dir+req.GetPrefix(), after) {
		if !s.owns(ctx, u) {
			continue
		}
		if page.Truncated = len(page.Uploads) == limit; page.Truncated {
			break
		}
		u.Description = nil
		listed := uploadMessage(u)
		if req.GetSizes() {
			listed.IdleMs, listed.Bytes = s.m.now().UnixMilli()-u.Touched, bytesOf(s.m.store, u)
		}
		page.Uploads = append(page.Uploads, listed)
	}
	return page, nil
}
