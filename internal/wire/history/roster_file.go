package history

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// fileOf names the file of a configuration. It has the user's id, because users may share a folder but not their files.
func fileOf(dir string, configured []string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(configured)), ",")))
	return filepath.Join(dir, fmt.Sprintf("masters-%d-%x.json", os.Geteuid(), sum[:6]))
}

// load reads a record, if there is one. It refuses another user's file, which could lead the process to that user's masters.
func load(file string) (r record, err error) {
	f, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return r, err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return r, errors.New("it belongs to another user")
	}
	if err := json.NewDecoder(f).Decode(&r); err != nil {
		return record{}, err
	}
	return r, nil
}

// save replaces the file, whole or not at all.
func save(file string, r record) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(file), "masters-*.tmp")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(json.NewEncoder(f).Encode(r), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), file)
}
