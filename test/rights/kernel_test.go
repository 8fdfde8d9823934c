package rights

import (
	"errors"
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// The operations, as system calls with relative paths.

func openAndClose(p string, flags int) error {
	fd, err := unix.Open(p, flags|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

func readFile(c call) error  { return openAndClose(c.path, unix.O_RDONLY) }
func listDir(c call) error   { return openAndClose(c.path, unix.O_RDONLY|unix.O_DIRECTORY) }
func writeFile(c call) error { return openAndClose(c.path, unix.O_WRONLY) }
func createIn(c call) error  { return openAndClose(c.added(), unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL) }
func mkdirIn(c call) error   { return unix.Mkdir(c.added(), 0o755) }
func unlink(c call) error    { return unix.Unlink(c.path) }
func chmod(c call) error     { return unix.Chmod(c.path, c.mode) }
func rename(c call) error    { return unix.Rename(c.path, c.moved()) }
func replace(c call) error   { return unix.Rename(c.path, c.file) }

// walk does as find does: it goes on after an error, and leaves each directory after what is in it.
func walk(p string, isDir bool, file, leave func(string) error) error {
	if !isDir {
		return file(p)
	}
	entries, err := os.ReadDir(p)
	for _, e := range entries {
		err = errors.Join(err, walk(path.Join(p, e.Name()), e.IsDir(), file, leave))
	}
	if leave != nil {
		return leave(p) // it fails if anything is left
	}
	return err
}

func readTree(c call) error {
	return walk(c.path, c.dir, func(p string) error { return openAndClose(p, unix.O_RDONLY) }, nil)
}

func removeTree(c call) error { return walk(c.path, c.dir, unix.Unlink, unix.Rmdir) }

func moveTree(c call) error {
	if err := readTree(c); err != nil {
		return err
	}
	return removeTree(c)
}

// expire is what the owner of a path achieves with find -type f -delete. What it cannot remove is no error.
func expire(c call) error {
	if err := chmod(c); err != nil {
		return err
	}
	walk(c.path, c.dir, unix.Unlink, nil)
	return nil
}
