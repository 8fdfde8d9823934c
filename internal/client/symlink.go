package client

import (
	"context"
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
)

// SpecialTarget begins the target of a link that stands for a pipe, a socket or a device of a mount. No under file system gets such a link.
const SpecialTarget = wire.SpecialTarget

// SymlinkOptions: Recursive makes parents too. Mode is 0777 by default.
type SymlinkOptions struct {
	Recursive bool
	Mode      uint32
}

// Symlink makes a symbolic link at path, which must not exist. Its target is kept as it is given, and need not exist.
// Neither masters nor an [FS] follow links: [FS.Stat] and [FS.List] tell of the link itself, and a path through one
// fails with ENOTDIR. Folders and buckets get it, HDFS does not.
func (f *FS) Symlink(ctx context.Context, target, path string, o SymlinkOptions) error {
	req := &pb.CreateSymlinkPRequest{Link: &path, Options: &pb.CreateSymlinkPOptions{
		Target: &target, CreateParent: &o.Recursive, CommonOptions: newOperation(),
	}}
	if o.Mode != 0 {
		req.Options.Mode = modeOf(o.Mode)
	}
	ctx = f.changing(ctx)
	return change(ctx, f.files("symlink", path).CreateSymlink, req)
}

// linkError is the error of an operation on a link that wants a file's bytes.
func linkError(op, path, target string) error {
	return &textError{fmt.Sprintf("%s is a symbolic link to %s: use the path of its target", path, target), &fs.PathError{Op: op, Path: path, Err: syscall.EINVAL}}
}
