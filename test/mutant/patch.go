package mutant

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// patched applies a unified diff to files below root. It returns the changed files by path. Line numbers do not count: the
// old lines of each hunk must be in the file exactly once.
func patched(root, patch string) (map[string]string, error) {
	files := make(map[string]string)
	var path string
	var before, after strings.Builder
	hunk := func() error {
		if before.Len() == 0 {
			return nil
		}
		if n := strings.Count(files[path], before.String()); n != 1 {
			return fmt.Errorf("%s has these lines %d times, not once:\n%s", path, n, before.String())
		}
		files[path] = strings.Replace(files[path], before.String(), after.String(), 1)
		before.Reset()
		after.Reset()
		return nil
	}
	for line := range strings.Lines(patch) {
		name, file := strings.CutPrefix(line, "+++ b/")
		switch {
		case file:
			path = filepath.Join(root, strings.TrimSpace(name))
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			files[path] = string(text)
		case strings.HasPrefix(line, "@@"), strings.HasPrefix(line, "--- a/"):
			if err := hunk(); err != nil {
				return nil, err
			}
		case path == "": // what the patch is for
		case line[0] == '-':
			before.WriteString(line[1:])
		case line[0] == '+':
			after.WriteString(line[1:])
		default:
			before.WriteString(line[1:])
			after.WriteString(line[1:])
		}
	}
	if len(files) == 0 {
		return nil, errors.New("the patch names no file")
	}
	return files, hunk()
}
