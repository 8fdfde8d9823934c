package client

import (
	"context"

	"goosefs/internal/wire/pb"

	"google.golang.org/protobuf/proto"
)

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
