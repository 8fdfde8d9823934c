package blockcache

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// CountKept counts the files in a directory of a closed cache that are the only copy of their bytes, also those that were set aside. It
// refuses a directory that is in use.
func CountKept(path string) (files, bytes int64, err error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return 0, 0, nil
	}
	d := &dir{path: path}
	if err := d.takeLock(); err != nil {
		return 0, 0, err
	}
	defer func() { _ = unlockAll([]*dir{d}) }()
	return countKept(path, "blocks", asideName)
}

// countKept counts in some folders of a directory.
func countKept(path string, folders ...string) (files, bytes int64, err error) {
	count := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || filepath.Ext(name) != ".idx" {
			return err
		}
		index, err := os.Open(name)
		if errors.Is(err, fs.ErrNotExist) { // a running worker has removed it
			return nil
		}
		if err != nil {
			return err
		}
		defer index.Close()
		start, err := io.ReadAll(io.LimitReader(index, headerSize))
		if h, damaged := decodeHeader(start); damaged == nil && h.kept {
			files, bytes = files+1, bytes+h.info.Length
		}
		return err
	}
	for _, name := range folders {
		if err := filepath.WalkDir(filepath.Join(path, name), count); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, 0, err
		}
	}
	return files, bytes, nil
}
