package master

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/conf"
	"goosefs/metastore"
	"goosefs/roles/master/internal/sealing"
	"goosefs/roles/master/internal/snapshots"
	"goosefs/roles/master/internal/writeback"
	"goosefs/secrets"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/limit"
	"goosefs/ufs/scheme"
	"goosefs/ufs/web"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/protobuf/proto"
)

// Mount makes an under file system appear at a path. It must be there and be readable. A mount that is locked gets its credentials.
func (s *fileService) Mount(ctx context.Context, req *pb.MountPRequest) (*pb.MountPResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	return &pb.MountPResponse{}, s.mount(ctx, metastore.AddMount{
		Header: s.headOf(ctx, o.GetCommonOptions()), Path: req.GetGoosefsPath(), UFS: req.GetUfsPath(),
		ReadOnly: o.GetReadOnly(), Shared: o.GetShared(), Options: o.GetProperties(), Secrets: o.GetSecrets(),
	})
}

func (s *fileService) mount(ctx context.Context, mount metastore.AddMount) error {
	if err := cmp.Or(snapshots.Refuse(s.store.MountAt(clean(mount.Path)), mount.Path), snapshots.Refuse(metastore.Mount{UFS: mount.UFS}, mount.Path)); err != nil {
		return err
	}
	if err := sealing.CheckGiven(metastore.Mount{Path: mount.Path, UFS: mount.UFS, Options: mount.Options}); err != nil {
		return err
	}
	if !s.retryCache.applied(mount.OpID, s.now()) {
		if locked, err := s.unlock(ctx, mount); locked {
			return err
		}
		kind, options, err := s.probe(ctx, mount)
		if err != nil {
			return err
		}
		mount.ReadOnly, mount.Options = mount.ReadOnly || readOnlyKind(kind), options
		mount.Followed = s.followsNew(ctx, mount.Path, kind)
		// A mount may hide a directory, if that is empty.
		r, err := s.metadata.Stat(ctx, mount.Path, s.maxAgeFor(mount.Path, nil))
		if err == nil {
			_, err = s.metadata.List(ctx, r, s.maxAgeFor(mount.Path, nil))
		}
		if err != nil {
			return err
		}
	}
	return s.addMount(ctx, mount)
}

// probe looks whether the root of a mount to be can be read, and returns the options to store with it.
func (s *fileService) probe(ctx context.Context, mount metastore.AddMount) (kind string, options map[string]string, err error) {
	src := s.sources.new(metastore.Mount{Path: mount.Path, UFS: mount.UFS, Options: mount.Options})
	defer src.close()
	unused, err := scheme.Check(mount.UFS, mount.Options)
	if err == nil {
		err = src.connect()
	}
	if err == nil {
		options, err = src.pinned(ctx)
	}
	if err == nil && !maps.Equal(options, mount.Options) { // try it as it is going to be opened
		src = s.sources.new(metastore.Mount{Path: mount.Path, UFS: mount.UFS, Options: options})
		defer src.close()
		err = src.connect()
	}
	if err == nil {
		err = src.call(ctx, func(ctx context.Context, u ufs.UFS) error {
			info, err := u.Stat(ctx, "")
			if err == nil && !info.Dir {
				return pathErr("mount", secrets.MaskURI(mount.UFS), syscall.ENOTDIR)
			}
			return err
		})
	}
	if err != nil && ctx.Err() == nil {
		err = &metastore.Error{
			Text: fmt.Sprintf("cannot mount %s at %s: %v", web.Mask(mount.UFS), mount.Path, err),
			Err:  pathErr("mount", mount.Path, cmp.Or(errnoOf(err), syscall.EIO)),
		}
	}
	if err == nil {
		s.logUnused(mount.Path, unused)
	}
	return src.kind, options, err
}

// logUnused names the options of a mount that do nothing.
func (m *Master) logUnused(path string, options []string) {
	if len(options) > 0 {
		m.log.Info("mount options without effect", "path", path, "options", strings.Join(options, ","))
	}
}

// Unmount takes a mount away, and the blocks of what was below it.
func (s *fileService) Unmount(ctx context.Context, req *pb.UnmountPRequest) (*pb.UnmountPResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	_, err := s.unmount(ctx, metastore.RemoveMount{Header: s.head(req.GetOptions().GetCommonOptions()), Path: req.GetGoosefsPath()}, false)
	return &pb.UnmountPResponse{}, err
}

// unmount waits for the pending changes of the mount, or discards them.
func (m *Master) unmount(ctx context.Context, c metastore.RemoveMount, discard bool) (lost *clusterpb.DiscardMountReply, err error) {
	if c.Path, err = metastore.CleanPath("unmount", c.Path); err == nil {
		err = m.checkDiskSpace()
	}
	if err == nil {
		err = m.checkUnmount(c.Path)
	}
	if err != nil {
		return nil, err
	}
	mount := m.store.MountAt(c.Path)
	err = m.withLog(func(l *writeback.Log) (err error) {
		lost, err = l.Unmount(ctx, c, discard)
		return err
	})
	if err == nil && mount.Path == c.Path {
		m.sources.drop(mount.ID)
		if frozen.IsSnapshot(mount.UFS) { // or the next one of that name would get its pin
			m.settings.follow(ctx, c.Path, "")
		}
	}
	return lost, err
}

// UpdateMount replaces the settings of a mount. The under file system must be readable with other options. An option whose
// value is as the list of mounts shows secret ones keeps the value that it has.
func (s *fileService) UpdateMount(ctx context.Context, req *pb.UpdateMountPRequest) (*pb.UpdateMountPResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	update := metastore.UpdateMount{
		Header: s.head(o.GetCommonOptions()), Path: req.GetGoosefsPath(), ReadOnly: o.GetReadOnly(), Shared: o.GetShared(),
		Options: o.GetProperties(), Secrets: o.GetSecrets(),
	}
	at := clean(update.Path)
	if err := snapshots.Refuse(s.store.MountAt(at), at); err != nil {
		return nil, err
	}
	if err := sealing.CheckGiven(metastore.Mount{Path: at, Options: update.Options}); err != nil {
		return nil, err
	}
	m, _ := s.keys.Open(s.store.MountAt(at)) // what stays sealed makes the probe fail
	if m.Path == at && !s.retryCache.applied(update.OpID, s.now()) {
		if err := limit.Allowed(secrets.MaskURI(m.UFS), m.Options); err != nil {
			return nil, err
		}
		shown := shownOptions(m)
		for name, value := range update.Options {
			if old, had := m.Options[name]; had && (value == masked || value == shown[name]) {
				update.Options[name] = old
			}
		}
		var err error
		if update.Options, err = keepPins(m, update.Options); err != nil {
			return nil, err
		}
		kind := ""
		if maps.Equal(update.Options, m.Options) {
			kind = s.sources.kindOf(m)
		} else if kind, _, err = s.probe(ctx, metastore.AddMount{Path: m.Path, UFS: m.UFS, Options: update.Options}); err != nil {
			return nil, err
		}
		update.ReadOnly = update.ReadOnly || readOnlyKind(kind)
	}
	_, err := s.propose(ctx, update, at)
	if err == nil {
		s.registry.Tell(&clusterpb.WorkerOrders{ForgetMounts: []int64{m.ID}})
		err = s.withLog(func(l *writeback.Log) error { return l.Halt(ctx, m.ID) })
	}
	return &pb.UpdateMountPResponse{}, err
}

// capacityLimit is how long the list of mounts waits for an under file system to say how large it is.
const capacityLimit = 2 * time.Second

// GetMountTable lists all mounts by path. Their under file systems are asked all at once.
func (s *fileService) GetMountTable(ctx context.Context, _ *pb.GetMountTablePRequest) (*pb.GetMountTablePResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	mounts := s.store.Mounts()
	infos := make([]*pb.MountPointInfo, len(mounts))
	var asked sync.WaitGroup
	for i, m := range mounts {
		asked.Go(func() { infos[i] = s.mountInfo(ctx, m) })
	}
	asked.Wait()
	table := &pb.GetMountTablePResponse{MountPoints: make(map[string]*pb.MountPointInfo)}
	for i, m := range mounts {
		table.MountPoints[m.Path] = infos[i]
	}
	return table, nil
}

// lockedKind is shown for the kind of a mount whose secrets do not open.
const lockedKind = "locked"

// masked is shown for the value of a secret option.
const masked = "******"

// shownOptions are the options of a mount, without the values of those that are secret: by their names, or because a user said so.
func shownOptions(m metastore.Mount) map[string]string {
	shown := maps.Clone(m.Options)
	for name, value := range shown {
		if shown[name] = secrets.MaskURI(value); m.Secret(name) || conf.IsSecret(name) {
			shown[name] = masked
		}
	}
	return shown
}

func (s *fileService) mountInfo(ctx context.Context, m metastore.Mount) *pb.MountPointInfo {
	info := &pb.MountPointInfo{
		UfsUri: proto.String(secrets.MaskURI(m.UFS)), UfsType: proto.String("unknown"), UfsCapacityBytes: proto.Int64(-1), UfsUsedBytes: proto.Int64(-1),
		ReadOnly: new(s.readOnly(m)), Shared: &m.Shared, Properties: shownOptions(m), MountId: &m.ID,
	}
	if _, err := s.keys.Open(m); err != nil {
		info.UfsType = proto.String(lockedKind)
		return info
	}
	src, err := s.sources.get(m)
	if err != nil {
		return info
	}
	info.UfsType = &src.kind
	err = src.callFor(ctx, capacityLimit, func(ctx context.Context, u ufs.UFS) error {
		c, able := u.(ufs.Capacity)
		if !able {
			return nil
		}
		total, used, err := c.Capacity(ctx)
		if err == nil {
			info.UfsCapacityBytes, info.UfsUsedBytes = &total, &used
		}
		return err
	})
	if err != nil {
		s.log.Debug("capacity unknown", "ufs", secrets.MaskURI(m.UFS), "err", err)
	}
	return info
}
