package client

import (
	"context"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/protobuf/proto"
)

// PersistTries is how the tries to bring a file into the under file system went, as far as the leader knows.
type PersistTries struct {
	Failed int64         // so many
	Reason string        // why the last one failed
	Errno  syscall.Errno // of the reason
	Stuck  bool          // for that reason the next one fails, too, unless somebody does something about it
}

// PersistTries tells how the tries to persist a file went that is not persisted.
func (f *FS) PersistTries(ctx context.Context, path string) (PersistTries, error) {
	t, err := clusterpb.NewClusterClient(f.toLeader("persist", path)).Persistence(ctx, &clusterpb.PersistenceRequest{Path: path})
	return PersistTries{Failed: t.GetFailed(), Reason: t.GetReason(), Errno: syscall.Errno(t.GetErrno()), Stuck: t.GetStuck()}, err
}

// Persist has a file that is only cached brought into the under file system, in the background.
func (f *FS) Persist(ctx context.Context, path string) error { return f.PersistAfter(ctx, path, 0) }

// PersistAfter is Persist of a file that need not be begun before a while has passed.
func (f *FS) PersistAfter(ctx context.Context, path string, wait time.Duration) error {
	req := &pb.ScheduleAsyncPersistencePRequest{Path: &path, Options: &pb.ScheduleAsyncPersistencePOptions{
		CommonOptions: newOperation(), PersistenceWaitTime: proto.Int64(wait.Milliseconds()),
	}}
	return change(ctx, f.files("persist", path).ScheduleAsyncPersistence, req)
}

// FailedPersistence names files that could not be brought into the under file system so far. They are tried again.
func (f *FS) FailedPersistence(ctx context.Context) (paths []string, err error) {
	for marker := ""; ; {
		req := &pb.ListFailedPersistencePRequest{Marker: proto.String(marker)}
		resp, err := f.files("persist", "/").ListFailedPersistence(ctx, req)
		if err != nil {
			return nil, err
		}
		paths = append(paths, resp.GetFailedFiles()...)
		if marker = resp.GetNextMarker(); !resp.GetTruncated() || marker == "" {
			return paths, nil
		}
	}
}
