package client

import (
	"context"
	"fmt"

	"goosefs/internal/wire/clusterpb"
)

// Source tells a worker where the bytes of a file id come from: the under file system, the object's name in it, and
// the version of it that the id stands for.
func (f *FS) Source(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(f.toLeader("source", fmt.Sprint(file))).Source(ctx, &clusterpb.SourceRequest{FileId: file})
}

// Destination tells a worker where a file goes that a client writes through to a place in the under file system of a mount.
func (f *FS) Destination(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(f.toLeader("write", place)).Destination(ctx, &clusterpb.DestinationRequest{MountId: mount, UfsPath: place})
}

// BeginUpload is Destination that has the masters begin an upload for the worker to fill.
func (f *FS) BeginUpload(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(f.toLeader("write", place)).Destination(ctx, &clusterpb.DestinationRequest{MountId: mount, UfsPath: place, Upload: true})
}

// InfoOfOrder is the file that a worker is to send.
func InfoOfOrder(order *clusterpb.UploadOrder) (Info, error) {
	return decodeInfo(order.GetInfo())
}

// Persisted tells the masters what came of an order to a worker to persist a file.
func (f *FS) Persisted(ctx context.Context, what *clusterpb.PersistedRequest) error {
	return change(ctx, clusterpb.NewWorkersClient(f.toLeader("persist", fmt.Sprint(what.GetFileId()))).Persisted, what)
}

// Loaded tells the masters what came of an order to a worker to load files. The reply says whether they want the rest.
func (f *FS) Loaded(ctx context.Context, what *clusterpb.LoadedRequest) (*clusterpb.LoadedReply, error) {
	return clusterpb.NewWorkersClient(f.toLeader("load", fmt.Sprint("job ", what.GetJob()))).Loaded(ctx, what)
}

// ConfirmPut returns nil if the leader still wants the request of an order.
func (f *FS) ConfirmPut(ctx context.Context, ticket uint64) error {
	return change(ctx, clusterpb.NewWorkersClient(f.toLeader("persist", "a file")).ConfirmPut, &clusterpb.ConfirmPutRequest{Ticket: ticket})
}
