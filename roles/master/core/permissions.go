package core

import (
	"context"
	"syscall"
	"time"

	"goosefs/internal/wire/auth"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/snapshots"
	"goosefs/ufs"
	"goosefs/ufs/file"
	"goosefs/ufs/frozen"
	"goosefs/ufs/scheme"
)

// PermissionsXattr is the extended attribute of / in which release 0.7 has recorded whether a cluster enforces permissions: true or false.
const PermissionsXattr = "goosefs.permissions"

// newChecker decides who may call what.
func (co *Core) newChecker() *access.Checker {
	return &access.Checker{
		Disabled:   true,
		Enforced:   co.Permissions.Load,
		Superusers: auth.Superusers{User: co.Options.User, Group: co.Options.Supergroup, Groups: co.Options.Auth.Groups},
		HostGroups: auth.NewGroups(auth.HostGroupIDs, time.Minute),
		Namespace:  co.Store,
		Ready: func() error {
			_, err := co.Leads()
			return err
		},
		Lookup: func(ctx context.Context, path string) (metastore.Resolution, error) {
			return co.Metadata.Stat(ctx, path, metasync.AnyAge)
		},
		LoadTree: func(ctx context.Context, dir metastore.Resolution) error { return co.Metadata.SyncTree(ctx, dir, true) },
		CompareTree: func(ctx context.Context, dir metastore.Resolution) error {
			if loaded, err := co.Metadata.LoadTree(ctx, dir.Path, 0); loaded || err != nil {
				return err
			}
			return co.Metadata.WalkTree(ctx, dir, 0)
		},
		PinOf: func(path string) string { return co.Settings.Current().Of(path).PinnedAt },
		SourceAt: func(path string) access.Source {
			mount := co.Store.MountAt(path)
			source, dir := snapshots.SourceOf(co.Store, mount, "")
			folder := scheme.Folder(source.UFS)
			if folder != "" && dir != "" {
				folder += "/" + dir
			}
			return access.Source{
				At: mount.Path, Folder: folder, Frozen: frozen.Is(mount.UFS), Creator: frozen.CreatorOf(mount.UFS, mount.Options),
				InodeOf: func(version string) (uint64, bool) { return file.InodeOf(ufs.Version(version)) },
			}
		},
		MountPoints: func() (paths []string) {
			for _, mount := range co.Store.Mounts() {
				paths = append(paths, mount.Path)
			}
			return paths
		},
		SharedAt: co.Store.SharedAt,
		FileOf:   co.fileOf,
		HolderOf: co.reservations.holderOf,
	}
}

// Actor is the user whose rights count for work that the caller leaves to the masters; "" if the caller is not known. A master or a
// worker has a superuser's rights under any name.
func (co *Core) Actor(ctx context.Context) string {
	id, _ := auth.Of(ctx)
	if co.Rights.Superusers.Include(id) && !co.Rights.Superusers.Has(id.User) {
		return co.Options.User
	}
	return id.User
}

// ActingFor is the context of work that is done in a user's name.
func ActingFor(ctx context.Context, user string) context.Context {
	return auth.With(ctx, auth.Identity{User: user, By: user})
}

// fileOf finds the file whose permissions apply to the bytes that have an id.
func (co *Core) fileOf(id int64) (f metastore.File, reserved bool, err error) {
	reserved = co.Store.Reserved(id) // first: when it is not any more, the file is published
	if f.Inode, f.Path, err = co.Store.Get(id); metastore.ErrnoOf(err) != syscall.ENOENT {
		return f, false, err
	}
	if u, is := co.Store.Unnamed(id); is {
		f, err = co.Store.File(u.Of)
		return f, false, err
	}
	if reserved {
		err = nil
	}
	return f, reserved, err
}
