package master

import (
	"context"

	"goosefs/internal/wire/clusterpb"
)

// A small file on its way to an under file system can come with the call that publishes it. One entry of the log then makes name and bytes
// durable, and no worker takes part. Workers get the bytes with the file's source, to serve them.

// PublishContent is Publish of a file whose bytes come along. ENOTSUP says to write them to workers instead.
func (s *writesService) PublishContent(ctx context.Context, req *clusterpb.PublishRequest) (*clusterpb.PublishedFile, error) {
	return s.Publish(ctx, req)
}
