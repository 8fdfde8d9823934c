package master

import (
	"context"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/snapshots"
	"goosefs/ufs"
	"goosefs/ufs/file"
	"goosefs/ufs/frozen"
	"goosefs/ufs/scheme"
	"goosefs/wire"
	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
)

// gateOptions say how this master finds out who calls.
func (m *Master) gateOptions() auth.Options {
	o := m.options.Auth
	o.Superuser, o.Supergroup = m.options.User, m.options.Supergroup
	o.Public = []string{clusterpb.Certificates_Join_FullMethodName}
	o.Secured = o.Secured || wire.RequiresTLS(m.options.Network)
	return o
}

// newChecker decides who may call what.
func (m *Master) newChecker() *access.Checker {
	return &access.Checker{
		Disabled:   !m.options.Permissions,
		Superusers: auth.Superusers{User: m.options.User, Group: m.options.Supergroup, Groups: m.options.Auth.Groups},
		HostGroups: auth.NewGroups(auth.HostGroupIDs, time.Minute),
		Namespace:  m.store,
		Ready: func() error {
			_, err := m.leads()
			return err
		},
		Lookup: func(ctx context.Context, path string) (metastore.Resolution, error) {
			return m.metadata.Stat(ctx, path, metasync.AnyAge)
		},
		LoadTree: func(ctx context.Context, dir metastore.Resolution) error { return m.metadata.SyncTree(ctx, dir, true) },
		CompareTree: func(ctx context.Context, dir metastore.Resolution) error {
			if loaded, err := m.metadata.LoadTree(ctx, dir.Path, 0); loaded || err != nil {
				return err
			}
			return m.metadata.WalkTree(ctx, dir, 0)
		},
		PinOf: func(path string) string { return m.settings.now().Of(path).PinnedAt },
		SourceAt: func(path string) access.Source {
			mount := m.store.MountAt(path)
			source, dir := snapshots.SourceOf(m.store, mount, "")
			folder := scheme.Folder(source.UFS)
			if folder != "" && dir != "" {
				folder += "/" + dir
			}
			return access.Source{
				At: mount.Path, Folder: folder, Frozen: frozen.Is(mount.UFS),
				InodeOf: func(version string) (uint64, bool) { return file.InodeOf(ufs.Version(version)) },
			}
		},
		MountPoints: func() (paths []string) {
			for _, mount := range m.store.Mounts() {
				paths = append(paths, mount.Path)
			}
			return paths
		},
		FileOf:   m.fileOf,
		HolderOf: m.reservations.holderOf,
	}
}

// actor is the user whose rights count for work that the caller leaves to the masters; "" if the caller is not known. A master or a
// worker has a superuser's rights under any name.
func (m *Master) actor(ctx context.Context) string {
	id, _ := auth.Of(ctx)
	if m.checker.Superusers.Include(id) && !m.checker.Superusers.Has(id.User) {
		return m.options.User
	}
	return id.User
}

// actingFor is the context of work that is done in a user's name.
func actingFor(ctx context.Context, user string) context.Context {
	return auth.With(ctx, auth.Identity{User: user, By: user})
}

// fileOf finds the file whose permissions apply to the bytes that have an id.
func (m *Master) fileOf(id int64) (f metastore.File, reserved bool, err error) {
	reserved = m.store.Reserved(id) // first: when it is not any more, the file is published
	if f.Inode, f.Path, err = m.store.Get(id); errnoOf(err) != syscall.ENOENT {
		return f, false, err
	}
	if u, is := m.store.Unnamed(id); is {
		f, err = m.store.File(u.Of)
		return f, false, err
	}
	if reserved {
		err = nil
	}
	return f, reserved, err
}

// accessService answers workers that ask about their callers.
type accessService struct {
	clusterpb.UnimplementedAccessServer
	m *Master
}

// CheckFile fails unless the user may read, or write, the version of a file.
func (s *accessService) CheckFile(ctx context.Context, req *clusterpb.CheckFileRequest) (*clusterpb.CheckFileReply, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.CheckFileReply{}, s.m.checker.CheckFile(req)
}
