package snapshots

import (
	"bufio"
	"bytes"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
)

const partSize = 256 << 10

// ExportSnapshot sends the list of a snapshot.
func (s *Service) ExportSnapshot(req *clusterpb.SnapshotName, stream grpc.ServerStreamingServer[clusterpb.SnapshotListPart]) error {
	tree, err := s.read(stream.Context(), req.GetName())
	if err != nil {
		return err
	}
	parts := bufio.NewWriterSize(partSender{stream}, partSize)
	if err := writeList(parts, tree); err != nil {
		return err
	}
	return parts.Flush()
}

type partSender struct {
	stream grpc.ServerStreamingServer[clusterpb.SnapshotListPart]
}

func (p partSender) Write(data []byte) (int, error) {
	return len(data), p.stream.Send(&clusterpb.SnapshotListPart{Data: bytes.Clone(data)})
}
