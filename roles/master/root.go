package master

import (
	"context"
	"os"
	"syscall"

	"goosefs/metastore"
	"goosefs/secrets"
	"goosefs/ufs/scheme"
	"goosefs/wire/pb"
)

// The root of the namespace. It is a mount like others if goosefs.master.mount.table.root.ufs is set, or was when the cluster
// began. Otherwise it belongs to no mount, and what is written there is only cached.

// rootReady says whether the cluster has its root. [Master.prepareRoot] gives it its times.
func (m *Master) rootReady() bool {
	r, err := m.store.Resolve("/")
	return err == nil && r.Inode != nil && (r.Mount.ID != 0 || r.Inode.ModTime != 0)
}

// prepareRoot mounts the configured under file system at /, if there is one and / is still empty, or else makes / a directory of
// the namespace alone.
func (m *Master) prepareRoot(ctx context.Context) error {
	r, err := m.store.Resolve("/")
	if err != nil || r.Mount.ID != 0 {
		return err
	}
	wanted := m.options.RootUFS != ""
	if wanted && r.Inode.Children == 0 {
		return m.mountRoot(ctx)
	}
	if wanted {
		m.log.Warn("goosefs.master.mount.table.root.ufs has no effect: / has entries already, and no under file system; mount it at a directory of its own (goosefs fs mount)", "ufs", secrets.MaskURI(m.options.RootUFS))
	}
	if m.rootReady() {
		return nil
	}
	head := m.head(nil)
	_, err = m.propose(ctx, metastore.SetAttribute{
		Header: head, Path: "/", Owner: &head.User, Group: &head.Group, ModTime: &head.Time, AccessTime: &head.Time,
	})
	return err
}

func (m *Master) mountRoot(ctx context.Context) error {
	// A local root is made if it is not there: containers start with nothing.
	if dir, ok := LocalFolder(m.options.RootUFS); ok {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	mount := metastore.AddMount{
		Header: m.head(nil), Path: "/", UFS: m.options.RootUFS,
		ReadOnly: m.options.RootReadOnly, Shared: m.options.RootShared, Options: m.options.RootOptions,
	}
	unused, err := scheme.Check(mount.UFS, mount.Options)
	if err != nil {
		return err
	}
	src := m.sources.new(metastore.Mount{Path: "/", UFS: mount.UFS, Options: mount.Options})
	defer src.close()
	if err := src.connect(); err != nil {
		return err
	}
	if mount.Options, err = src.pinned(ctx); err != nil {
		return err
	}
	mount.ReadOnly = mount.ReadOnly || readOnlyKind(src.kind)
	mount.Followed = m.followsNew(ctx, "/", src.kind)
	if _, err = m.propose(ctx, mount); err == nil {
		m.logUnused("/", unused)
	}
	return err
}

// checkLocalFolders logs which mounts show a local folder that this host has not got: while this master leads, they fail.
func (m *Master) checkLocalFolders() {
	for _, mount := range m.store.Mounts() {
		if _, local := LocalFolder(mount.UFS); !local {
			continue
		}
		if _, err := m.sources.get(mount); err != nil {
			m.log.Warn("a mount shows a local folder that this host does not have; every master and worker needs the same shared folder there",
				"mount", mount.Path, "folder", mount.UFS, "err", err)
		}
	}
}

// checkPersistable refuses to persist what is in no mount. r is the path, op what is done to it.
func checkPersistable(op string, r metastore.Resolution) error {
	if r.Mount.ID != 0 {
		return nil
	}
	return &metastore.Error{
		Text: r.Path + " cannot be persisted: no under file system is mounted there. Write below a mount (goosefs fs mount), or with the write type MUST_CACHE, or set goosefs.master.mount.table.root.ufs while / is empty",
		Err:  pathErr(op, r.Path, syscall.EINVAL),
	}
}

// persists says whether a write type puts the file into the under file system, at once or later.
func persists(t pb.WritePType) bool { return writesThrough(t) || t == pb.WritePType_ASYNC_THROUGH }
