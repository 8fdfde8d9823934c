package wire

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const diskHung = "the worker's disk hangs"

// DiskHung is a worker's answer to a write that it cannot take now. It counts as [Unreached], so clients turn to another worker.
func DiskHung() error { return status.Error(codes.Unavailable, diskHung) }

// IsDiskHung reports whether err is [DiskHung].
func IsDiskHung(err error) bool {
	s := status.Convert(err)
	return s.Code() == codes.Unavailable && s.Message() == diskHung
}
