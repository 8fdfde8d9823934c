package roles

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"goosefs/client"
	"goosefs/conf"
	"goosefs/fuse/mountinfo"
	"goosefs/roles/master"
)

// localFolders refuses folders that cannot be the root or hold its state, before anything is created. The master creates a
// missing root.
func localFolders(cfg *conf.Conf) error {
	root, ok := master.LocalFolder(cfg.String(rootProperty))
	if !ok {
		return nil
	}
	info, err := os.Stat(root)
	if err == nil && !info.IsDir() {
		err = &fs.PathError{Op: "stat", Path: root, Err: syscall.ENOTDIR}
	}
	if err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("cannot mount %s at /: %w; name a folder", root, err)
	}
	dir := cfg.String("goosefs.work.dir")
	if below(mountinfo.Resolve(dir), mountinfo.Resolve(root)) {
		return fmt.Errorf("--dir %s is inside of %s, which is mounted at /; choose a folder outside of it", dir, root)
	}
	return nil
}

// sameRoot refuses a --dir that belongs to another root: a cluster mounts its root only once.
func sameRoot(cfg *conf.Conf, mounts []client.MountPoint) error {
	asked, dir := cfg.String(rootProperty), cfg.String("goosefs.work.dir")
	for _, m := range mounts {
		if m.Path != "/" || m.UFS == asked {
			continue
		}
		made, local := master.LocalFolder(m.UFS)
		want, wantLocal := master.LocalFolder(asked)
		if local && wantLocal && mountinfo.Resolve(made) == mountinfo.Resolve(want) {
			continue
		}
		return fmt.Errorf("cannot mount %s at /: the cluster in %s has %s there; choose another --dir, or name %s again", asked, dir, m.UFS, m.UFS)
	}
	return nil
}

// below says whether path is folder, or in it.
func below(path, folder string) bool {
	return path == folder || strings.HasPrefix(path, strings.TrimSuffix(folder, "/")+"/")
}
