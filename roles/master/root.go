package master

import (
	"context"
	"os"
	"sync"
	"time"

	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sources"
	"goosefs/ufs/scheme"
)

// The root of the namespace. It is a mount like others if goosefs.master.mount.table.root.ufs is set, or was when the cluster
// began. Otherwise it belongs to no mount, and takes only files that are written for the cache ([core.Core.CheckHasSource]).

// rootReady says whether the cluster has its root. [Master.prepareRoot] gives it its times.
func rootReady(co *core.Core) bool {
	r, err := co.Store.Resolve("/")
	return err == nil && r.Inode != nil && (r.Mount.ID != 0 || r.Inode.ModTime != 0)
}

// prepareRoot mounts the configured under file system at /, if there is one and / is still empty, or else makes / a directory of
// the namespace alone.
func (m *Master) prepareRoot(ctx context.Context) error {
	r, err := m.core.Store.Resolve("/")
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
	if rootReady(m.core) {
		return nil
	}
	head := m.core.Header()
	_, err = m.core.Propose(ctx, metastore.SetAttribute{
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
		Header: m.core.Header(), Path: "/", UFS: m.options.RootUFS,
		ReadOnly: m.options.RootReadOnly, Shared: m.options.RootShared, Options: m.options.RootOptions,
	}
	unused, err := scheme.Check(mount.UFS, mount.Options)
	if err != nil {
		return err
	}
	src := m.core.Sources.Unpooled(metastore.Mount{Path: "/", UFS: mount.UFS, Options: mount.Options})
	defer src.Close()
	if err := src.Connect(); err != nil {
		return err
	}
	if mount.Options, err = src.Pinned(ctx); err != nil {
		return err
	}
	mount.ReadOnly = mount.ReadOnly || readOnlyKind(src.Kind)
	mount.Followed = followsNew(m.core, src.Kind)
	if _, err = m.core.Propose(ctx, mount); err == nil {
		logUnused(m.core, "/", unused)
	}
	return err
}

// followFolders gives the mount points of local folders the rights of those, before anybody is served. It waits only briefly for a folder
// that hangs.
func (m *Master) followFolders(ctx context.Context) {
	done := make(chan struct{})
	m.wg.Go(func() {
		defer close(done)
		var all sync.WaitGroup
		for _, mount := range m.core.Store.Mounts() {
			all.Go(func() { _ = m.core.Metadata.FollowTop(ctx, mount) }) // or its next listing does
		}
		all.Wait()
	})
	select {
	case <-done:
	case <-time.After(2 * time.Second):
	}
}

// checkLocalFolders logs which mounts show a local folder that this host has not got: while this master leads, they fail.
func checkLocalFolders(co *core.Core) {
	for _, mount := range co.Store.Mounts() {
		if _, local := LocalFolder(mount.UFS); !local {
			continue
		}
		if _, err := co.Sources.Get(mount); err != nil {
			co.Log.Warn("a mount shows a local folder that this host does not have; every master and worker needs the same shared folder there",
				"mount", mount.Path, "folder", mount.UFS, "err", err)
		}
	}
}

// LocalFolder is the folder of this host that uri names, if it does.
func LocalFolder(uri string) (dir string, ok bool) { return sources.LocalFolder(uri) }
