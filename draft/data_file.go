package draft

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"goosefs/client"

	"golang.org/x/sys/unix"
)

// What is written is in a data file. To make and remove one costs more than to write a small file, so short ones are used again. The
// bytes that they still have are never read: they are outside of the written ranges.

const sparesMax = 16

// openData gives a data file to the file with a number. It has a name only if it is to outlive this process.
func (x *Files) openData(number int64) (*os.File, error) {
	if data := x.takeSpare(number); data != nil {
		return data, nil
	}
	if x.journal != nil {
		return os.OpenFile(x.nameOf(number), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	}
	return openUnnamed(x.opts.Dir)
}

// CheckDir makes the folder of [Options.Dir], and returns an error if nothing can be written there.
func CheckDir(dir string) error {
	dir = cmp.Or(dir, os.TempDir())
	var data *os.File
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		data, err = openUnnamed(dir)
	}
	if err == nil {
		_, err = data.Write([]byte{0})
		err = errors.Join(err, data.Close())
	}
	if err != nil {
		return fmt.Errorf("a writable mount cannot keep its drafts in %s: %w; name another folder by goosefs.fuse.drafts.folder or TMPDIR", dir, err)
	}
	return nil
}

func openUnnamed(dir string) (*os.File, error) {
	data, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err == nil {
		return data, nil
	}
	data, err = os.CreateTemp(dir, "goosefs-draft-")
	if err != nil {
		return nil, err
	}
	return data, os.Remove(data.Name())
}

func (x *Files) takeSpare(number int64) *os.File {
	x.mu.Lock()
	defer x.mu.Unlock()
	if data := x.mu.spares[number]; data != nil { // it has the name
		delete(x.mu.spares, number)
		return data
	}
	for was, data := range x.mu.spares {
		delete(x.mu.spares, was)
		if unix.Rename(x.nameOf(was), x.nameOf(number)) == nil {
			return data
		}
		data.Close()
	}
	return nil
}

// closeData ends the use of a data file that has at most this length.
func (x *Files) closeData(number int64, data *os.File, length int64) {
	if x.journal != nil {
		if length <= client.MaxContent && x.keepSpare(number, data) {
			return
		}
		os.Remove(x.nameOf(number))
	}
	if length <= client.MaxContent || tight(data) {
		data.Close()
	} else {
		go data.Close() // the kernel takes a while to free many pages
	}
}

func (x *Files) keepSpare(number int64, data *os.File) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.mu.spares) >= sparesMax {
		return false
	}
	x.mu.spares[number] = data
	return true
}

// removeUnusedDataLocked removes the data files that an earlier process left, and that no file goes on with.
func (x *Files) removeUnusedDataLocked() error {
	entries, err := os.ReadDir(x.opts.Dir)
	for _, e := range entries {
		if number, err := strconv.ParseInt(e.Name(), 10, 64); err == nil && (x.mu.numbers[number] == nil || x.mu.numbers[number].data == nil) {
			os.Remove(x.nameOf(number))
		}
	}
	return err
}

// nameOf is where the bytes of a file are.
func (x *Files) nameOf(number int64) string {
	return filepath.Join(x.opts.Dir, strconv.FormatInt(number, 10))
}
