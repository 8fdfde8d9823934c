package core

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/snapshots"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
	"goosefs/ufs/file"
	"goosefs/ufs/frozen"
	"goosefs/ufs/scheme"
)

// WriteGuard implements [Options.ReadOnly].
//
// With that option no call changes anything in a mount, whatever the mount's own setting is. The option is not in the
// namespace, so no call can lift it. Changes that were pending before still reach their under file systems.
//
// Frozen states are exempt, because they have no source and keep their images in the cache. Their directory then cannot be unmounted:
// a change that was admitted for it would go to the source around it.
type WriteGuard struct {
	on       bool
	store    *metastore.Store
	mounting sync.RWMutex // a change holds it for reading from its check on, a new mount for writing
}

// ReadOnly says whether callers cannot change what is in a mount.
func (g *WriteGuard) ReadOnly(mount metastore.Mount) bool {
	return mount.ReadOnly || g.on && mount.ID != 0 && !isFrozenState(mount)
}

func isFrozenState(mount metastore.Mount) bool {
	return frozen.Is(mount.UFS) && inFrozenDir(mount.Path)
}

func inFrozenDir(p string) bool { return p == frozen.Dir || metastore.PathBelow(p, frozen.Dir) }

// checkUnmount refuses to remove the directory of frozen states, if this master is read-only.
func (g *WriteGuard) checkUnmount(p string) error {
	if !g.on || p != frozen.Dir || !hasFrozenDir(g.store.Mounts()) {
		return nil
	}
	return &metastore.Error{
		Text: frozen.Dir + " stays mounted while goosefs.master.readonly is true; drop its states with goosefs fs freeze --drop", Err: metastore.PathError("unmount", p, syscall.EROFS),
	}
}

func hasFrozenDir(mounts []metastore.Mount) bool {
	return slices.ContainsFunc(mounts, func(mount metastore.Mount) bool { return mount.Path == frozen.Dir && isFrozenState(mount) })
}

// CheckWritable refuses a change of a path in a mount, if this master is read-only. A recursive one is refused above a mount, too.
func (g *WriteGuard) CheckWritable(op, p string, recursive bool) error {
	if !g.on {
		return nil
	}
	p = path.Clean(p)
	mounts := g.store.Mounts()
	exempt := inFrozenDir(p) && hasFrozenDir(mounts)
	for _, mount := range mounts {
		if exempt && (isFrozenState(mount) || !inFrozenDir(mount.Path)) {
			continue
		}
		if p == mount.Path || metastore.PathBelow(p, mount.Path) || recursive && metastore.PathBelow(mount.Path, p) {
			return &metastore.Error{
				Text: fmt.Sprintf("A write operation on %s under a readonly mount point %s is not allowed: goosefs.master.readonly is true; "+
					"in Kubernetes, use a Dataset with accessModes ReadWriteMany", p, mount.Path),
				Err: metastore.PathError(op, p, syscall.EROFS),
			}
		}
	}
	return nil
}

// admitChange is CheckWritable for every change that an under file system could follow. No mount appears until done is called.
func (g *WriteGuard) admitChange(c writeback.Change) (done func(), err error) {
	if !g.on {
		return func() {}, nil
	}
	if remove, is := c.Command(c.Header).(metastore.Delete); is && remove.GoosefsOnly {
		return func() {}, nil
	}
	g.mounting.RLock()
	if err := g.CheckWritable("write", c.Path, false); err != nil {
		g.mounting.RUnlock()
		return nil, err
	}
	return g.mounting.RUnlock, nil
}

// No recursive change passes through a followed link (see metastore/path.go):
//
//   - The masters' own walks stop at it, and a change of its name changes the link itself.
//   - A writable mount shows it as a link, so programs stop there too.
//   - Other clients see a directory, and may walk into it. So a removal, a change of attributes or a move out of it is refused, unless
//     the caller says that its user has named the link ([wire.WithLinkScope]), or has the master do the walk.
//   - The namespace may not know of a link yet. So the write-back log looks at the folder before each such change, and a command
//     names the link that was known before its check ([metastore.Header.PassedLink]).

// CheckLinks refuses a change that passes through a followed link at or above p, unless that is on the path which a user has named.
func CheckLinks(store *metastore.Store, op, p, named string) error {
	link, target := store.FollowedLinkAt(p)
	if link == "" || metastore.PathWithin(path.Clean(named), link) {
		return nil
	}
	if target = linkTarget(store.MountAt(link), target); !path.IsAbs(target) {
		target = path.Join(path.Dir(link), target)
	}
	return metastore.NewError(op, p, syscall.EPERM, "%s is a symbolic link to %s, and this change does not follow links: use the path of its target", link, target)
}

// CheckLinksForAttributes is [CheckLinks] for a change of the attributes of r, and perhaps of its tree.
func CheckLinksForAttributes(ctx context.Context, store *metastore.Store, op string, r metastore.Resolution, recursive bool) error {
	switch {
	case r.Inode == nil:
		return nil
	case recursive && r.Inode.Dir:
		return CheckLinks(store, op, r.Path, path.Dir(r.Path))
	}
	return CheckLinks(store, op, r.Path, wire.LinkScopeOf(ctx))
}

// CheckLinksForMove is [CheckLinks] for a rename. One that stays behind a link takes nothing out of its target.
func CheckLinksForMove(ctx context.Context, store *metastore.Store, from, to string) error {
	dir := path.Dir(path.Clean(from))
	if CheckLinks(store, "rename", dir, to) == nil {
		return nil
	}
	return CheckLinks(store, "rename", dir, wire.LinkScopeOf(ctx))
}

// checkLinksForDelete is [CheckLinks] for the removal of r.
func checkLinksForDelete(ctx context.Context, store *metastore.Store, c metastore.Delete, r metastore.Resolution) error {
	if r.Inode == nil || !r.Inode.Completed || c.GoosefsOnly || c.Recursive && r.Inode.Dir {
		return nil
	}
	return CheckLinks(store, "delete", path.Dir(r.Path), wire.LinkScopeOf(ctx))
}

// linkTarget returns the target of a followed link for clients: an absolute one is a path of the namespace.
func linkTarget(m metastore.Mount, target string) string {
	if path.IsAbs(target) {
		return path.Join(m.Path, target)
	}
	return target
}

// CheckName refuses a new path that its under file system would never take, such as one that is too long.
func (co *Core) CheckName(op, p string, dir bool) error {
	p = path.Clean(p)
	mount := co.Store.MountAt(p)
	if mount.ID == 0 {
		return nil
	}
	src, err := co.Sources.Get(mount)
	if err != nil {
		return nil // the write-back log reports that
	}
	name := strings.Trim(strings.TrimPrefix(p, mount.Path), "/")
	if dir {
		name += "/"
	}
	var refusal error
	_ = src.Use(func(u ufs.UFS) error {
		if checker, able := u.(ufs.NameChecker); able {
			refusal = checker.CheckName(op, name)
		}
		return nil
	})
	if reason, ok := errors.AsType[*ufs.Reason](refusal); ok {
		fault := " cannot be stored: "
		if reason.Errno == syscall.ENAMETOOLONG {
			fault = " is too long: "
		}
		return &metastore.Error{Text: p + fault + reason.Text, Err: metastore.PathError(op, p, reason.Errno)}
	}
	return refusal
}

// A mount calls by path for a program that means an open file or its working directory. That may be moved while the call is on its way,
// and another may take its name. So the call says what it takes the path for ([wire.Expect]), and is sent back with EREMCHG.

// CheckExpected fails if something that the caller expects at a path is elsewhere, or if another directory is there.
func (co *Core) CheckExpected(ctx context.Context) error {
	for _, e := range wire.ExpectedBy(ctx) {
		r, err := co.Store.Resolve(e.Path)
		if err != nil || r.Inode != nil && r.Inode.FileNumber() == e.Number {
			continue
		}
		if _, err := co.Store.File(e.Number); err != nil && (r.Inode == nil || !r.Inode.Dir) {
			continue // it is gone, or is a new file that has lost its name to another before the masters heard of it
		}
		// The answer tells what is not at the path, so the caller must be allowed to look there.
		if err := co.Rights.Allow(ctx, &pb.GetStatusPRequest{Path: &e.Path}); err == nil || metastore.IsGone(err) {
			return &metastore.Error{Text: e.Path + " has been moved", Err: metastore.PathError("resolve", e.Path, syscall.EREMCHG)}
		}
	}
	return nil
}

// CheckHasSource refuses to write at a path outside all mounts, unless the write type keeps the file in the cache anyway. Every call
// that makes a file or a link, or changes the bytes of one, asks here.
//
// Directories are exempt, because mounts lie in them. So are the names and attributes of files that are outside already.
func CheckHasSource(store *metastore.Store, op, p string, kind pb.WritePType) error {
	if !Persists(kind) || store.MountAt(p).ID != 0 {
		return nil
	}
	return metastore.NewError(op, p, syscall.EROFS, "%s is outside all sources, so nothing would store it: write into a source, which goosefs fs mount lists, "+
		"or set goosefs.user.file.writetype.default=MUST_CACHE for files that may be lost", p)
}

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
