package master

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
	"goosefs/ufs/link"
)

// UpdateUfsMode lets an under file system be written, only read, or not be used at all, through all mounts of it or of what is below
// it. When it returns, the write-back log has stopped, and no live worker begins anything there that is not allowed any more.
func (s *fileService) UpdateUfsMode(ctx context.Context, req *pb.UpdateUfsModePRequest) (*pb.UpdateUfsModePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	refused := func(errno syscall.Errno, format string, args ...any) error {
		return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: metastore.PathError("ufs mode", secrets.MaskURI(req.GetUfsPath()), errno)}
	}
	mode := req.GetOptions().GetUfsMode()
	found, closed := false, []int64(nil)
	for _, m := range s.core.Store.Mounts() {
		if !belowUFS(m.UFS, req.GetUfsPath()) {
			continue
		}
		found = true
		if mode == pb.UfsPMode_READ_WRITE && s.core.Options.ReadOnly {
			return nil, staysReadOnly("ufs mode", m.Path)
		}
		now := inMode(m, mode)
		if mode == pb.UfsPMode_READ_WRITE && readOnlyKind(s.core.Sources.KindOf(now)) {
			return nil, refused(syscall.EROFS, "%s, mounted at %s, cannot be written: its kind is read-only", secrets.MaskURI(m.UFS), m.Path)
		}
		if mode == pb.UfsPMode_NO_ACCESS {
			closed = append(closed, m.ID)
		}
		if m.ReadOnly == now.ReadOnly && maps.Equal(m.Options, now.Options) {
			continue
		}
		update := metastore.UpdateMount{Header: s.core.Header(), Path: m.Path, ReadOnly: now.ReadOnly, Shared: m.Shared, Options: now.Options}
		if _, err := s.core.Propose(ctx, update, m.Path); err != nil {
			return nil, err
		}
		if err := s.core.WithLog(func(l *writeback.Log) error { return l.Halt(ctx, m.ID) }); err != nil {
			return nil, err
		}
	}
	if len(closed) > 0 {
		if err := s.core.Workers.RunOnAll(ctx, &clusterpb.WorkerOrders{ForgetMounts: closed}); err != nil {
			return nil, err
		}
	}
	if !found {
		return nil, refused(syscall.ENOENT, "%s is not mounted; goosefs fs mount lists what is", secrets.MaskURI(req.GetUfsPath()))
	}
	return &pb.UpdateUfsModePResponse{}, nil
}

// inMode is a mount as it is in a mode. Without access it remembers whether it may be written.
func inMode(m metastore.Mount, mode pb.UfsPMode) metastore.Mount {
	m.Options = maps.Clone(m.Options)
	delete(m.Options, link.NoAccess)
	if mode != pb.UfsPMode_NO_ACCESS {
		m.ReadOnly = mode == pb.UfsPMode_READ_ONLY
		return m
	}
	if m.Options == nil {
		m.Options = make(map[string]string)
	}
	m.Options[link.NoAccess] = "true"
	return m
}

// closedMounts are those whose under file systems must not be used.
func closedMounts(co *core.Core) (ids []int64) {
	for _, mount := range co.Store.Mounts() {
		if mount.Options[link.NoAccess] != "" {
			ids = append(ids, mount.ID)
		}
	}
	return ids
}

// belowUFS says whether a mount's URI is the given one or below it. Slashes at the end do not count, nor do passwords.
func belowUFS(mounted, uri string) bool {
	mounted, uri = strings.TrimRight(secrets.MaskURI(mounted), "/")+"/", strings.TrimRight(secrets.MaskURI(uri), "/")+"/"
	return strings.HasPrefix(mounted, uri)
}

// GetStateLockHolders names nobody: there is no lock that would stop all changes, not even during backups.
func (s *fileService) GetStateLockHolders(ctx context.Context, _ *pb.GetStateLockHoldersPRequest) (*pb.GetStateLockHoldersPResponse, error) {
	return &pb.GetStateLockHoldersPResponse{}, s.core.Confirm(ctx)
}

// staysReadOnly is the answer of a read-only master to a call that is to make a mount writable.
func staysReadOnly(op, mount string) error {
	return &metastore.Error{
		Text: "Mount " + mount + " cannot be made writable: goosefs.master.readonly is true; set it to false and restart the masters",
		Err:  metastore.PathError(op, mount, syscall.EROFS),
	}
}
