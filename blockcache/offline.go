package blockcache

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Check returns the error of [Open] for options that are wrong, or directories that are not one worker's. It changes nothing: a worker may be
// at work there. Of the directories in former that the options leave out, it returns those with files that are the only copy of their bytes.
func Check(o Options, former []string) (abandoned []string, err error) {
	if o, err = o.withDefaults(); err != nil {
		return nil, err
	}
	c, used := newCache(o), map[string]bool{o.Spool.Path: true}
	for _, t := range o.Tiers {
		for _, d := range t.Dirs {
			used[d.Path] = true
			if _, err := (&dir{path: d.Path}).readIdentity(); !isSick(err) { // Open goes on without a sick disk
				c.dirs = append(c.dirs, &dir{path: d.Path})
			}
		}
	}
	if _, err := c.keeper.findOwner(); err != nil {
		return nil, err
	}
	for _, path := range former {
		if used[path] {
			continue
		}
		if files, _, _ := countKept(path, "blocks"); files > 0 { // a disk may be left out because it cannot be read
			abandoned = append(abandoned, path)
		}
	}
	return abandoned, nil
}

// Format empties the directories of a cache that is not open, store id included,
// and leaves everything else that lies there. It refuses one that is in use.
func Format(o Options) error {
	o, err := o.withDefaults()
	if err != nil {
		return err
	}
	var dirs []*dir
	defer func() { _ = unlockAll(dirs) }()
	for _, t := range o.Tiers {
		for _, od := range t.Dirs {
			d := &dir{path: od.Path}
			if err := os.MkdirAll(d.path, 0o700); err != nil {
				return err
			}
			if err := d.takeLock(); err != nil {
				return err
			}
			dirs = append(dirs, d)
		}
	}
	for _, d := range dirs {
		// The identity last: without it, blocks that are left are refused by Open.
		for _, name := range []string{"blocks", "quarantine", asideName, catalogName, historyName, identityName} {
			if err := os.RemoveAll(filepath.Join(d.path, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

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
