package up

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"goosefs/internal/manifest"
)

// checkInside refuses a dataset that would hold its own mount, in which it would be found again without end, or the state
// and cache of its cluster.
func checkInside(l layout, dataset []manifest.Mount) error {
	for _, m := range dataset {
		folder, local := localFolder(m.MountPoint)
		if !local {
			continue
		}
		for _, own := range []struct{ flag, path, what string }{{"--dir", l.Dir, "state and cache"}, {"--mount", l.Mount, "the mount"}} {
			if inside(own.path, folder) {
				return usageError(fmt.Sprintf("%s in %s would be part of the dataset %s; write %s with a folder outside of it", own.what, own.path, folder, own.flag))
			}
		}
	}
	return nil
}

// localFolder is the folder of this host that uri names, if it does.
func localFolder(uri string) (dir string, ok bool) {
	for _, scheme := range []string{"file://", "local://"} {
		uri = strings.TrimPrefix(uri, scheme)
	}
	return uri, strings.HasPrefix(uri, "/")
}

// inside says whether path, which need not exist, is folder or below it.
func inside(path, folder string) bool {
	top, err := os.Stat(folder)
	if err != nil {
		return false
	}
	for path != "/" {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
			break
		}
		path = filepath.Dir(path)
	}
	for ; ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, top) {
			return true
		}
		if path == "/" {
			return false
		}
	}
}
