package proc

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// ResolvePoint returns a path as the table would have it: absolute, without symbolic links. Unlike [filepath.EvalSymlinks], it sends no
// request to a mount at that path, which may be dead or hang. Missing names and links that lead nowhere stay as they are.
func ResolvePoint(path string) string {
	abs, err := filepath.Abs(path)
	if err != nil {
		return path // the working directory is gone
	}
	links := 40 // the kernel follows no more
	resolved, _ := walk("/", abs, &links)
	return resolved
}

func walk(at, path string, links *int) (resolved string, exists bool) {
	if filepath.IsAbs(path) {
		at = "/"
	}
	for name := range strings.SplitSeq(path, "/") {
		at = filepath.Join(at, name)
		target, err := os.Readlink(at)
		if exists = err != nil && !errors.Is(err, fs.ErrNotExist); err == nil && *links > 0 {
			*links--
			if target, exists = walk(filepath.Dir(at), target, links); exists {
				at = target
			}
		}
	}
	return at, exists
}
