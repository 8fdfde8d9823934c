package secrets

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// Protect is called before a secret is written to w. If that is a regular file, as after a shell's > or >>, it gets the mode 600.
// A file whose mode this process cannot change is like a pipe: whoever has opened it decides who reads it.
func Protect(w io.Writer) {
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			_ = f.Chmod(0o600)
		}
	}
}

// WriteFile replaces a file by one of mode 600. Whoever has the old file open does not see the new contents.
func WriteFile(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}
