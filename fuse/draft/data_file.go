package draft

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"goosefs/internal/client"

	"golang.org/x/sys/unix"
)

// The segments of a [dataFile] have names only if they are to outlive this process. The first is called NUMBER. Before there is a second
// one, or a worker may adopt it, all are called NUMBER.OFFSET. So the next process knows by the name that a segment may be a cached block.
//
// To make and remove a file costs more than to write a small one, so short ones are used again, as spares. The bytes that they still have
// are never read: they are outside of the written ranges.

const (
	sparesMax  = 16
	copySuffix = ".copy" // of a segment while it is copied
)

// create makes the file of a new segment. The first one starts at 0.
func (d *dataFile) create(start int64) (*os.File, error) {
	if len(d.segments) == 0 {
		if spare := d.files.takeSpare(d.number); spare != nil {
			return spare, nil
		}
	} else if err := d.splitNames(); err != nil {
		return nil, err
	}
	return d.files.createData(d.nameOf(start))
}

// splitNames gives the first segment a name with its offset.
func (d *dataFile) splitNames() (err error) {
	if plain := d.files.nameOf(d.number); !d.split && d.files.journal != nil {
		err = unix.Rename(plain, plain+".0")
	}
	d.split = err == nil
	return err
}

func (d *dataFile) nameOf(start int64) string {
	if !d.split {
		return d.files.nameOf(d.number)
	}
	return d.files.nameOf(d.number) + "." + strconv.FormatInt(start, 10)
}

// createData makes an empty file. It does not truncate one that is left under the name, because a worker may have adopted that.
func (x *Files) createData(name string) (*os.File, error) {
	if x.journal == nil {
		return openUnnamed(x.opts.Dir)
	}
	data, err := openData(name, unix.O_CREAT|unix.O_EXCL)
	if errors.Is(err, unix.EEXIST) && os.Remove(name) == nil {
		return openData(name, unix.O_CREAT|unix.O_EXCL)
	}
	return data, err
}

// openData is [os.OpenFile] without the five calls that offer a file to the poller.
func openData(name string, flag int) (*os.File, error) {
	for {
		fd, err := unix.Open(name, flag|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if err != unix.EINTR {
			return nil, &os.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// Folder returns the folder for an [Options.Dir] that may be empty. The default is not /tmp, which a reboot empties on most systems.
func Folder(dir string) string { return cmp.Or(dir, os.Getenv("TMPDIR"), "/var/tmp") }

// CheckDir makes the folder of [Options.Dir], and returns an error if nothing can be written there.
func CheckDir(dir string) error {
	dir = Folder(dir)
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
	data, err := openData(dir, unix.O_TMPFILE)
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

func (x *Files) removeData(name string) {
	if x.journal != nil {
		os.Remove(name)
	}
}

// closeData closes removed files, which frees so many bytes.
func (x *Files) closeData(files []*os.File, length int64) {
	closeAll := func() {
		for _, file := range files {
			file.Close()
		}
	}
	if length <= client.MaxContent || measureFolder(x.opts.Dir).tight() {
		closeAll()
	} else {
		go closeAll() // the kernel takes a while to free many pages
	}
}

func (x *Files) keepSpare(number int64, data *os.File) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.journal == nil || len(x.mu.spares) >= sparesMax {
		return false
	}
	x.mu.spares[number] = data
	return true
}

// nameOf is where the bytes of a file are.
func (x *Files) nameOf(number int64) string {
	return filepath.Join(x.opts.Dir, strconv.FormatInt(number, 10))
}
