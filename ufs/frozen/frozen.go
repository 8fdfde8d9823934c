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
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/erofs/go-erofs"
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

// Entry is a file, a directory or a symbolic link of a tree.
type Entry struct {
	Path     string // below the tree, with slashes; "" is the tree itself
	ID       int64  // of a file's version
	Length   int64
	Kind     fs.FileMode // permissions and type
	Modified time.Time
	UID, GID uint32
	Target   string // of a link
}

// WriteImage writes an image in the format of EROFS that shows the entries, whose directories are among them, and returns the
// list of the files whose bytes it refers to. These are in the image's first device: data.
func WriteImage(out io.WriteSeeker, entries []Entry) (List, error) {
	t := tree{nodes: make(map[string]*node, len(entries)), below: make(map[string][]fs.DirEntry)}
	slices.SortFunc(entries, func(a, b Entry) int { return comparePaths(a.Path, b.Path) })
	var list List
	for _, e := range entries {
		n := &node{Entry: e}
		if e.Kind.IsRegular() && e.Length > 0 {
			if len(list.ids) == MaxFiles {
				return List{}, fmt.Errorf("more than %d files: freeze parts of the tree", MaxFiles)
			}
			n.off = list.Add(e.ID, e.Length)
		}
		if e.Path == "" {
			t.nodes["."] = n
			continue
		}
		t.nodes[e.Path] = n
		dir := path.Dir(e.Path)
		t.below[dir] = append(t.below[dir], fs.FileInfoToDirEntry(n))
	}
	if t.nodes["."] == nil {
		return List{}, &fs.PathError{Op: "freeze", Path: "/", Err: syscall.ENOENT}
	}
	var source fs.FS = t
	if blocks := list.Length() / Block; blocks > 0 {
		source = withData{t, uint64(blocks)}
	}
	w := erofs.Create(out, erofs.WithBlockSize(Block), erofs.WithBuildTime(0, 0))
	if err := w.CopyFrom(source, erofs.MetadataOnly()); err != nil {
		return List{}, err
	}
	return list, w.Close()
}

// comparePaths has directories before what is in them, and names in their order: files are read that way.
func comparePaths(a, b string) int {
	return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
}

// tree is the entries as a file system, for the library.
type tree struct {
	nodes map[string]*node
	below map[string][]fs.DirEntry
}

// withData is a tree whose files have bytes: the library finds its methods.
type withData struct {
	tree
	blocks uint64
}

// DeviceBlocks is how large data is.
func (t withData) DeviceBlocks() uint64 { return t.blocks }

func (t tree) find(name string) (*node, error) {
	if n := t.nodes[name]; n != nil {
		return n, nil
	}
	return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
}

// Stat implements [fs.StatFS].
func (t tree) Stat(name string) (fs.FileInfo, error) { return t.find(name) }

// ReadDir implements [fs.ReadDirFS].
func (t tree) ReadDir(name string) ([]fs.DirEntry, error) { return t.below[name], nil }

// ReadLink is what the library asks for targets.
func (t tree) ReadLink(name string) (string, error) {
	n, err := t.find(name)
	if err != nil {
		return "", err
	}
	return n.Target, nil
}

// Open implements [fs.FS]: bytes are not read.
func (t tree) Open(name string) (fs.File, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EOPNOTSUPP}
}

// node is an entry as the library wants it.
type node struct {
	Entry
	off int64 // of its bytes, in data
}

func (n *node) Name() string {
	if n.Path == "" {
		return "."
	}
	return path.Base(n.Path)
}
func (n *node) Size() int64        { return n.Length }
func (n *node) Mode() fs.FileMode  { return n.Kind }
func (n *node) ModTime() time.Time { return n.Modified }
func (n *node) IsDir() bool        { return n.Kind.IsDir() }

// Sys is what the library cannot ask for otherwise.
func (n *node) Sys() any {
	return &erofs.Stat{UID: n.UID, GID: n.GID, Mtime: uint64(n.Modified.Unix()), MtimeNs: uint32(n.Modified.Nanosecond())}
}

// DataRange is where the bytes of a file are.
func (n *node) DataRange() []erofs.DataRange {
	return []erofs.DataRange{{Offset: n.off, Size: n.Length}}
}
