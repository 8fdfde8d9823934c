package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// Touch makes an empty file at path, which must not exist. Its write type is decided as for [WithDefaultWriteType].
func (f *FS) Touch(ctx context.Context, path string) error {
	kind, err := f.writeType(ctx, path, CreateOptions{Type: f.cfg.Writes, Default: defaultWriteType(ctx)})
	if err != nil {
		return err
	}
	if _, err := f.create(ctx, "touch", path, kind, CreateOptions{Recursive: true}); err != nil {
		return err
	}
	return f.complete(ctx, "touch", path, 0, kind)
}

// Remove removes path from the cache and, unless o.CacheOnly, from the under file system.
func (f *FS) Remove(ctx context.Context, path string, o RemoveOptions) error {
	_, err := f.RemoveTimed(ctx, path, o)
	return err
}

// RemoveTimed is Remove that says when it happened. With o.Quiet that is the modification time that the masters gave the directory.
func (f *FS) RemoveTimed(ctx context.Context, path string, o RemoveOptions) (time.Time, error) {
	req := &pb.DeletePRequest{Path: &path, Options: &pb.DeletePOptions{
		Recursive: &o.Recursive, GoosefsOnly: &o.CacheOnly, Unchecked: &o.Unchecked, CommonOptions: newOperation(),
	}}
	ctx = f.changing(ctx)
	if o.Quiet {
		ctx = f.quietly(ctx)
	}
	var trailer metadata.MD
	_, err := f.files("remove", path).Remove(ctx, req, grpc.Trailer(&trailer))
	return wire.ChangeTime(trailer), err
}

// Free drops the bytes of path from all workers. Names, attributes and the under file system stay. It returns when no
// live worker holds any of it.
func (f *FS) Free(ctx context.Context, path string, recursive bool) error {
	req := &pb.FreePRequest{Path: &path, Options: &pb.FreePOptions{Recursive: &recursive, Forced: proto.Bool(true), CommonOptions: newOperation()}}
	return change(ctx, f.files("free", path).Free, req)
}

// CreateOptions of a new file.
type CreateOptions struct {
	Recursive bool      // make parents too
	Type      WriteType // where its bytes go; by default as the namespace that it is in says
	Default   WriteType // where they go if there is no Type and the namespace says nothing; MustCache by default
	BlockSize int64     // bytes; the masters' by default, who make whole multiples of 64 KiB of it
	Mode      uint32    // 0666 less the umask by default
	Copies    int       // on how many hosts the cache keeps what only it has, if there are so many; 1 by default
}

// Create makes a file that is not complete, which must not exist. [FS.Complete] ends its writing.
func (f *FS) Create(ctx context.Context, path string, o CreateOptions) (Info, error) {
	kind, err := f.writeType(ctx, path, o)
	if err != nil {
		return Info{}, err
	}
	return f.create(ctx, "create", path, kind, o)
}

func (f *FS) create(ctx context.Context, op, path string, kind WriteType, o CreateOptions) (Info, error) {
	if o.Mode == 0 {
		o.Mode = 0o666 &^ f.cfg.Umask
	}
	write := pb.WritePType(kind)
	req := &pb.CreateFilePRequest{Path: &path, Options: &pb.CreateFilePOptions{
		Recursive: &o.Recursive, Mode: modeOf(o.Mode), WriteType: &write, CommonOptions: newOperation(),
	}}
	if o.BlockSize != 0 {
		req.Options.BlockSizeBytes = &o.BlockSize
	}
	resp, err := f.files(op, path).CreateFile(ctx, req)
	if err != nil {
		return Info{}, err
	}
	return infoOf(resp.GetFileInfo()), nil
}

// Complete gives a file that [FS.Create] made its length: from now on it can be read.
func (f *FS) Complete(ctx context.Context, path string, length int64) error {
	return f.complete(ctx, "complete", path, length, 0)
}

// complete also has the file persisted in the background, if that is its type; 0 is not known.
func (f *FS) complete(ctx context.Context, op, path string, length int64, kind WriteType) error {
	req := &pb.CompleteFilePRequest{Path: &path, Options: &pb.CompleteFilePOptions{UfsLength: proto.Int64(length), CommonOptions: newOperation()}}
	if kind == AsyncThrough {
		req.Options.AsyncPersistOptions = &pb.ScheduleAsyncPersistencePOptions{}
	}
	ctx = f.changingAs(ctx, kind, 0)
	return change(ctx, f.files(op, path).CompleteFile, req)
}

// Mkdir makes the directory path, here and, unless o.CacheOnly, in the under file system.
func (f *FS) Mkdir(ctx context.Context, path string, o MkdirOptions) error {
	req := f.mkdirRequest(path, o)
	ctx = f.changing(ctx)
	if o.CacheOnly {
		ctx = wire.WithWriteWish(ctx, wire.WriteWish{Chosen: pb.WritePType_MUST_CACHE})
	}
	return change(ctx, f.files("mkdir", path).CreateDirectory, req)
}

// NewDirectory is Mkdir of one directory that must not exist, and tells what was made. The Info is zero if the masters do not say.
// The [Session] need not hear of it, if there is only one.
func (f *FS) NewDirectory(ctx context.Context, path string, mode uint32) (Info, error) {
	req := f.mkdirRequest(path, MkdirOptions{Mode: mode})
	reply, err := callLeader(f.changing(f.quietly(ctx)), &f.connection, "mkdir", path, func(ctx context.Context, conn *grpc.ClientConn) (*pb.GetStatusPResponse, error) {
		var trailer metadata.MD
		reply, err := clusterpb.NewWritesClient(conn).MakeDirectory(ctx, req, grpc.Trailer(&trailer))
		wire.ReceiveGrant(ctx, trailer)
		return reply, err
	})
	if err != nil || reply.GetFileInfo() == nil {
		return Info{}, err
	}
	return infoOf(reply.GetFileInfo()), nil
}

func (f *FS) mkdirRequest(path string, o MkdirOptions) *pb.CreateDirectoryPRequest {
	if o.Mode == 0 {
		o.Mode = 0o777 &^ f.cfg.Umask
	}
	write := pb.WritePType_CACHE_THROUGH
	if o.CacheOnly || f.cfg.Writes.cacheOnly() {
		write = pb.WritePType_MUST_CACHE
	}
	return &pb.CreateDirectoryPRequest{Path: &path, Options: &pb.CreateDirectoryPOptions{
		Recursive: &o.Recursive, AllowExists: &o.AllowExists, Mode: modeOf(o.Mode),
		WriteType: &write, CommonOptions: newOperation(),
	}}
}

// quietly is the context of a change that the mount of a [Session] makes itself.
func (f *FS) quietly(ctx context.Context) context.Context {
	if f.watches.Load() != 1 {
		return ctx
	}
	return wire.Quietly(ctx)
}

// Rename moves src to dst, which must not exist.
func (f *FS) Rename(ctx context.Context, src, dst string) error {
	return f.renameBy(ctx, src, dst, false, plainRename)
}

// Replace is Rename to a name that may be taken: what has it is replaced in the same step, a directory only by a directory, and
// only if it is empty.
func (f *FS) Replace(ctx context.Context, src, dst string) error {
	return f.renameBy(ctx, src, dst, true, plainRename)
}

// RenameFile is Rename, or Replace, of what is not a directory, and tells what has the new name. The Info is zero if the masters do not
// say. The [Session] need not hear of it, if there is only one.
func (f *FS) RenameFile(ctx context.Context, src, dst string, replace bool) (info Info, err error) {
	err = f.renameBy(f.quietly(ctx), src, dst, replace, func(ctx context.Context, conn *grpc.ClientConn, req *pb.RenamePRequest) error {
		reply, err := clusterpb.NewWritesClient(conn).RenameFile(ctx, req)
		if reply.GetFileInfo() != nil {
			info = infoOf(reply.GetFileInfo())
		}
		return err
	})
	return info, err
}

func plainRename(ctx context.Context, conn *grpc.ClientConn, req *pb.RenamePRequest) error {
	_, err := pb.NewFileSystemMasterClientServiceClient(conn).Rename(ctx, req)
	return err
}

func (f *FS) renameBy(ctx context.Context, src, dst string, replace bool, call func(context.Context, *grpc.ClientConn, *pb.RenamePRequest) error) error {
	req := &pb.RenamePRequest{Path: &src, DstPath: &dst, Options: &pb.RenamePOptions{CommonOptions: newOperation()}}
	if replace {
		req.Options.Replace = &replace
	}
	ctx = f.changing(ctx)
	_, err := callLeader(ctx, &f.connection, "rename", src, func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
		return struct{}{}, call(ctx, conn, req)
	})
	return err
}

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

// WriteType says where the bytes of a new file go, in GooseFS's words. The numbers are those of the wire.
type WriteType int

// The types. Where a file is only cached, it is on one worker, and is not evicted.
const (
	MustCache    WriteType = 1 // to the cache only
	TryCache     WriteType = 2 // the same here
	CacheThrough WriteType = 3 // to the cache and the under file system: when the file is closed it is in both
	Through      WriteType = 4 // to the under file system only
	AsyncThrough WriteType = 5 // to the cache, and in the background from there to the under file system
	None         WriteType = 6 // like MustCache
)

// String is the type's name.
func (t WriteType) String() string { return pb.WritePType(t).String() }

// writeType is where the bytes of a new file at p go: as o says, or else the directory that it will be in, by the policy of
// its namespace, or else o's default.
func (f *FS) writeType(ctx context.Context, p string, o CreateOptions) (WriteType, error) {
	if o.Type != 0 {
		return o.Type, nil
	}
	for dir := path.Dir(path.Clean("/" + p)); ; dir = path.Dir(dir) {
		info, err := f.Stat(ctx, dir, StatOptions{})
		// A directory that is not there yet will be as the one above it is.
		if errors.Is(err, fs.ErrNotExist) && dir != "/" {
			continue
		}
		if err != nil {
			return 0, err
		}
		named := pb.WritePType_value[string(info.Xattr[writePolicyXattr])] // 0 for what is no type
		return cmp.Or(WriteType(named), o.Default, MustCache), nil
	}
}

// cached says whether the bytes go to the cache.
func (t WriteType) cached() bool { return t != Through }

// through says whether the bytes go to the under file system while they are written.
func (t WriteType) through() bool { return t == Through || t == CacheThrough }

// cacheOnly says whether the under file system never gets the bytes.
func (t WriteType) cacheOnly() bool { return t == MustCache || t == TryCache || t == None }

type defaultWriteKey struct{}

// WithDefaultWriteType gives a write type to the changes of names and attributes under the context. It counts if the user
// ([Config.Writes]), the directory and the namespace say nothing. Without it that type is [CacheThrough].
func WithDefaultWriteType(ctx context.Context, t WriteType) context.Context {
	return context.WithValue(ctx, defaultWriteKey{}, t)
}

func defaultWriteType(ctx context.Context) WriteType {
	otherwise, _ := ctx.Value(defaultWriteKey{}).(WriteType)
	return cmp.Or(otherwise, CacheThrough)
}
