package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// FORMERLY Package glob finds files by a pattern below a folder whose own path is no pattern. filepath.Glob takes both as one, so it
// misses the files of a folder such as /tmp/job[3], and finds those of /tmp/job3.

// FindIn returns the sorted paths below dir that match pattern, which has the syntax of [filepath.Match] and is never made of a user's
// text. A dir that does not exist has no matches. It is an error if dir cannot be read; folders below it are then passed over.
func FindIn(dir, pattern string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	first, rest, deeper := strings.Cut(pattern, "/")
	for _, entry := range entries {
		switch matches, err := filepath.Match(first, entry.Name()); {
		case err != nil:
			return nil, err
		case matches && deeper:
			below, _ := FindIn(filepath.Join(dir, entry.Name()), rest)
			paths = append(paths, below...)
		case matches:
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths, nil
}
