package master

import (
	"context"
	"strings"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// Destination tells a worker where a file that a client writes through goes, and begins its upload on request.
// A client names the place itself, so it must be that of an incomplete file whose write type stores it in the source.
func (s *workersService) Destination(ctx context.Context, req *clusterpb.DestinationRequest) (*clusterpb.FileSource, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	mount, known := metastore.Mount{}, false
	for _, m := range s.core.Store.Mounts() {
		if m.ID == req.GetMountId() {
			mount, known = m, true
		}
	}
	// Clients are shown no password, and tell none.
	place := secrets.MaskURI(req.GetUfsPath())
	rel, inside := strings.CutPrefix(place, core.TrimSlash(secrets.MaskURI(mount.UFS))+"/")
	if !known || !inside {
		return nil, notWritten(place)
	}
	if part := s.core.PartDestination(mount, rel); part != nil {
		return part, nil
	}
	r, err := s.core.Store.Resolve(metastore.ChildPath(mount.Path, rel))
	if err != nil {
		return nil, err
	}
	fallsBack := s.core.MayFallBack(r)
	if r.Mount.ID != mount.ID || !core.IsWriteThrough(r) && !fallsBack || r.Mount.ReadOnly {
		return nil, notWritten(place)
	}
	source := s.core.SourceOf(r.Inode, r.Path, r.Mount, r.Rel)
	if !req.GetUpload() { // the worker checks the writer's permissions first
		return source, nil
	}
	err = s.core.WithLog(func(l *writeback.Log) (err error) {
		if fallsBack { // only now has the worker checked the writer's permissions
			if err := s.core.FallBackToSource(ctx, r); err != nil {
				return err
			}
		}
		source.Name, source.Upload, err = l.BeginUpload(ctx, r)
		return err
	})
	if metastore.ErrnoOf(err) == syscall.ESTALE {
		return nil, &metastore.Error{Text: r.Path + " was removed, or replaced, while it was written", Err: metastore.PathError("write", r.Path, syscall.ESTALE)}
	}
	return source, err
}

func notWritten(place string) error {
	return &metastore.Error{
		Text: "No file is being written at " + place + ": create one first, with CACHE_THROUGH or THROUGH",
		Err:  metastore.PathError("write", place, syscall.EPERM),
	}
}
