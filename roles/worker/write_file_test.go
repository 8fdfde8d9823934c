package worker

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

// Destination answers as a leader of release 0.7 whose write-back log is closed: without an upload.
func (l *fakeMaster) Destination(ctx context.Context, _ *clusterpb.DestinationRequest) (*clusterpb.FileSource, error) {
	return l.Source(ctx, &clusterpb.SourceRequest{FileId: 1<<24 | wire.BlockMask})
}

func TestWriteThroughNeedsAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestWorker(t, 1, Options{})
		s.put(1, "f", nil)
		stream, err := s.client().WriteBlock(t.Context())
		if err == nil {
			err = stream.Send(&pb.WriteRequest{Value: &pb.WriteRequest_Command{Command: &pb.WriteRequestCommand{
				Type: pb.RequestType_UFS_FILE.Enum(), Id: new(int64(-1)), CreateUfsFileOptions: &pb.CreateUfsFileOptions{UfsPath: new("mem://f")},
			}}})
		}
		if err == nil {
			_, err = stream.Recv()
		}
		if err == nil || !strings.Contains(err.Error(), "start all masters, or upgrade the leader") {
			t.Errorf("the writer is told: %v", err)
		}
	})
}
