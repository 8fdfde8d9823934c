package client

import (
	"context"

	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/grpc/mem"
)

// Whereabouts is [FS.BlockLocations].
//
// Deprecated: Use [FS.BlockLocations].
func (f *FS) Whereabouts(ctx context.Context, block int64) (*clusterpb.BlockWhereabouts, error) {
	return f.BlockLocations(ctx, block)
}

// Relay is [FS.ForwardRead].
//
// Deprecated: Use [FS.ForwardRead].
func (f *FS) Relay(ctx context.Context, from Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	return f.ForwardRead(ctx, from, req, take)
}
