package roles

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/internal/secrets"
	"goosefs/roles/master"
	"goosefs/roles/mount"
)

// localRoot returns the value of the root's property for a URI or a folder. A mistyped URI must not become a new folder.
func localRoot(source string) (string, error) {
	switch first, _, _ := strings.Cut(source, "/"); {
	case strings.Contains(source, "://") && strings.Contains(source, "${"):
		return "", fmt.Errorf("%s: a URI must not contain ${", secrets.MaskURI(source))
	case strings.Contains(source, "://"):
		return source, nil
	case strings.Contains(first, ":"):
		if _, err := os.Stat(source); err != nil {
			return "", fmt.Errorf("%s is neither a folder nor a URI, such as s3://bucket/prefix", source)
		}
	}
	return plainPath("FOLDER", source)
}

// probeRoot checks that a root other than a folder can be read, before a new cluster mounts it for good.
func probeRoot(ctx context.Context, cfg *conf.Conf, warnings io.Writer) error {
	root := cfg.String(rootProperty)
	journal, _ := os.ReadDir(cfg.String("goosefs.master.journal.folder"))
	if _, folder := master.LocalFolder(root); folder || len(journal) > 0 {
		return nil
	}
	o, err := master.FromConf(cfg, "", nil)
	if err != nil {
		return err
	}
	maps.Copy(o.UFSOptions, o.RootOptions)
	_, err = mount.Request{Source: root}.Probe(ctx, o.UFSOptions, sayTo(warnings))
	return err
}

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
	if below(proc.ResolvePoint(dir), proc.ResolvePoint(root)) {
		return fmt.Errorf("--dir %s is inside of %s, which is mounted at /; choose a folder outside of it", dir, root)
	}
	return nil
}

// sameRoot refuses a --dir that belongs to another root: a cluster mounts its root only once.
func sameRoot(cfg *conf.Conf, mounts []client.MountPoint) error {
	asked, dir := secrets.MaskURI(cfg.String(rootProperty)), cfg.String("goosefs.work.dir")
	for _, m := range mounts {
		if m.Path != "/" || strings.TrimRight(secrets.MaskURI(m.UFS), "/") == strings.TrimRight(asked, "/") {
			continue
		}
		made, local := master.LocalFolder(m.UFS)
		want, wantLocal := master.LocalFolder(asked)
		if local && wantLocal && proc.ResolvePoint(made) == proc.ResolvePoint(want) {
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
