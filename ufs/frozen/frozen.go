// Package frozen shows a state of a directory tree as one large object, so that many small files are read, cached and
// mounted as one.
//
// The object, called data, has the bytes of all files one after the other, each from a multiple of [Block] on. Nobody stores it:
// what is read of it is put together from the files. Which files they are is in a [List]. [WriteImage] describes the tree in the
// format of EROFS, which Linux mounts: it refers to data for the files' bytes.
//
// Files are named by their ids, which stand for versions. Bytes of a file that has changed are an error, never those of
// another version.
//
// A [Snapshot] is a named version of a tree that outlives changes of its source. A state of a snapshot is its image.
package frozen

import (
	"context"
	"io"
	"io/fs"
	"iter"
	"strconv"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// Scheme is that of the URIs, which are frozen:// and the path of the tree.
const Scheme = "frozen"

// What is in the directory of a state.
const (
	Data      = "data"     // the one object
	ImageFile = "metadata" // the image that refers to it
	ListFile  = "files"    // the files that it consists of
	RootFile  = "root"     // only of a snapshot's image, and written last: the number of the snapshot's directory, in decimal
)

// The options of a mount. They are written by [Options], not by people.
const (
	optionLength = "goosefs.underfs.frozen.length"
	optionState  = "goosefs.underfs.frozen.state"
	optionList   = "goosefs.underfs.frozen.list"
	optionImage  = "goosefs.underfs.frozen.image"
)

// Options are those of a mount of the state that l lists, whose image has this checksum. The list is stored at path in the
// namespace.
func Options(l List, image, path string) map[string]string {
	return map[string]string{optionLength: strconv.FormatInt(l.Length(), 10), optionState: l.State(), optionImage: image, optionList: path}
}

// ImageOf is the checksum of the image, by the options of a mount. Two states with the same show the same.
func ImageOf(options map[string]string) string { return options[optionImage] }

// LengthOf is how long data is, by the options of a mount.
func LengthOf(options map[string]string) int64 {
	n, _ := strconv.ParseInt(options[optionLength], 10, 64)
	return n
}

// Files are those that data consists of.
type Files interface {
	// ReadList reads the list at a path of the namespace.
	ReadList(ctx context.Context, path string) ([]byte, error)
	// ReadFile reads len(p) bytes from off of the version of a file that has this id, or fails.
	ReadFile(ctx context.Context, id int64, p []byte, off int64) error
}

// UFS is a frozen state as an under file system.
type UFS struct {
	uri    string
	length int64
	state  string
	path   string // of the list
	files  Files
	list   loaded
}

var _ ufs.UFS = (*UFS)(nil)

// Dir is where states are mounted: an under file system without options, which has nothing in it.
const Dir = "/.frozen"

// DirURI is the URI of Dir.
const DirURI = Scheme + ":///"

// New opens the state that the options of its mount describe. Without files it can only be described, not read.
func New(uri string, options map[string]string, files Files) (*UFS, error) {
	u := &UFS{uri: strings.TrimSuffix(uri, "/"), state: options[optionState], path: options[optionList], files: files}
	if uri == DirURI && u.state == "" {
		return u, nil
	}
	length, err := strconv.ParseInt(options[optionLength], 10, 64)
	if err != nil || length < 0 || u.state == "" || u.path == "" {
		return nil, u.failed("mount", "", &ufs.Reason{Errno: syscall.EINVAL, Text: "frozen states are made by: goosefs fs freeze PATH"})
	}
	u.length = length
	return u, nil
}

// Is reports whether uri is one of a frozen state.
func Is(uri string) bool { return strings.HasPrefix(strings.ToLower(uri), Scheme+"://") }

// URI is that of a state of the tree at a path.
func URI(tree string) string { return Scheme + "://" + tree }

// Tree is the path of the tree that uri is a state of.
func Tree(uri string) string { return "/" + strings.Trim(uri[len(Scheme+"://"):], "/") }

func (u *UFS) failed(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: u.uri + "/" + name, Err: err}
}

func (u *UFS) info() ufs.Info {
	return ufs.Info{Name: Data, Size: u.length, Mode: 0o444, Version: ufs.Version(u.state)}
}

// Stat implements [ufs.UFS].
func (u *UFS) Stat(ctx context.Context, name string) (ufs.Info, error) {
	switch {
	case ctx.Err() != nil:
		return ufs.Info{}, ufs.Ended("stat", u.uri+"/"+name, context.Cause(ctx))
	case name == "":
		return ufs.Info{Dir: true, Mode: 0o555}, nil
	case u.state == "":
		return ufs.Info{}, u.failed("stat", name, syscall.ENOENT)
	case name == Data:
		return u.info(), nil
	case strings.HasPrefix(name, Data+"/"):
		return ufs.Info{}, u.failed("stat", name, syscall.ENOTDIR)
	}
	return ufs.Info{}, u.failed("stat", name, syscall.ENOENT)
}

// List implements [ufs.UFS].
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		info, err := u.Stat(ctx, name)
		switch {
		case err != nil:
			yield(ufs.Info{}, err)
		case !info.Dir:
			yield(ufs.Info{}, u.failed("list", name, syscall.ENOTDIR))
		case u.state != "":
			yield(u.info(), nil)
		}
	}
}

// Open implements [ufs.UFS].
func (u *UFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	info, err := u.Stat(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case info.Dir:
		return nil, u.failed("open", name, syscall.EISDIR)
	case v == "" || ufs.CheckRange(info.Size, off, n) != nil:
		return nil, u.failed("open", name, syscall.EINVAL)
	case v != info.Version:
		return nil, u.failed("open", name, syscall.ESTALE)
	case u.files == nil:
		return nil, u.failed("open", name, &ufs.Reason{Errno: syscall.EIO, Text: "only workers read frozen states"})
	}
	list, err := u.list.load(func() (List, error) { return u.readList(ctx) })
	if err != nil {
		return nil, err
	}
	return u.compose(ctx, list, off, n), nil
}
