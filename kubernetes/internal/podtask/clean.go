package podtask

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
)

// Clean removes what a runtime has left on a node.
type Clean struct {
	Folders []Folder `json:"folders,omitempty"`
	// Mount is NAMESPACE/NAME of a mount that the driver ends first. Mounts is the driver's folder.
	Mount  string `json:"mount,omitempty"`
	Mounts string `json:"mounts,omitempty"`
}

// A Folder is PARENT/NAMESPACE/NAME of a runtime. It is removed if it ends up empty, and then that of the namespace.
type Folder struct {
	Root   string   `json:"root"`             // no link is followed out of it
	Path   string   `json:"path"`             // below Root
	Remove []string `json:"remove,omitempty"` // patterns of entries that are removed with all below them
	Empty  []string `json:"empty,omitempty"`  // entries that are removed only if they are empty
}

func (c Clean) run(ctx context.Context) (err error) {
	if c.Mount != "" {
		// If the driver does not answer, the dataset is still mounted. So its mount point is never among the patterns.
		if out, err := exec.CommandContext(ctx, "goosefs", "csi", "end", "--mounts", c.Mounts, c.Mount).CombinedOutput(); err != nil {
			slog.Warn("cannot end the mount", "err", err, "output", string(out))
		}
	}
	for _, f := range c.Folders {
		if failed := f.clean(); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

func (f Folder) clean() error {
	// An os.Root follows no absolute link, so links are resolved first. It still guards against one that is swapped in meanwhile.
	resolved, err := filepath.EvalSymlinks(f.Path)
	if err != nil {
		return err
	}
	folder, err := filepath.Rel(f.Root, resolved)
	if err != nil || !filepath.IsLocal(folder) || folder == "." {
		slog.Warn("a link leads out of the allowed folder, so its target stays", "folder", f.Path)
		return nil
	}
	root, err := os.OpenRoot(f.Root)
	if err != nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), folder)
	for _, entry := range entries {
		if slices.ContainsFunc(f.Remove, func(pattern string) bool { match, _ := path.Match(pattern, entry.Name()); return match }) {
			err = errors.Join(err, root.RemoveAll(path.Join(folder, entry.Name())))
		}
	}
	// These fail if the folders have files of others.
	for _, name := range f.Empty {
		root.Remove(path.Join(folder, name))
	}
	if root.Remove(folder) == nil && path.Base(path.Dir(folder)) == path.Base(path.Dir(f.Path)) {
		root.Remove(path.Dir(folder))
	}
	return err
}
