// Package objects is the masters' service for the S3 proxy: it shows files as S3 has them. What must be atomic, such as a conditional
// write, is one command of the metastore. Each operation has a file of its name, and leader.go has all that the package gets of the master.
package objects

import (
	"context"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"

	"google.golang.org/protobuf/proto"
)

// Service implements [clusterpb.ObjectsServer] and [clusterpb.DescriptionsServer].
type Service struct {
	clusterpb.UnimplementedObjectsServer
	clusterpb.UnimplementedDescriptionsServer
	core           *core.Core
	blockSize      int64 // of new files
	abandonedAfter time.Duration
	admitted       admissions
}

// New returns a service that aborts uploads which have got no part for abandonedAfter.
func New(co *core.Core, abandonedAfter time.Duration) *Service {
	return &Service{core: co, blockSize: core.RoundBlockSize(0, co.Options.BlockSize), abandonedAfter: abandonedAfter}
}

// maxDescription is how many bytes the description of an object, an upload or a part may have.
const maxDescription = 16 << 10

func encodeDescription(p string, d *clusterpb.ObjectDescription) ([]byte, error) {
	if size := proto.Size(d); size > maxDescription {
		return nil, metastore.NewError("put", p, syscall.EINVAL, "The description of %s has %d bytes, at most %d are allowed", p, size, maxDescription)
	}
	return proto.Marshal(d)
}

// checkStorable refuses the description of a file that its bucket is to get, and would not take.
func (s *Service) checkStorable(ctx context.Context, p string, d *clusterpb.ObjectDescription) error {
	if !core.Persists(s.writeType(ctx, p)) {
		return nil
	}
	return s.core.WithLog(func(l *writeback.Log) error { return l.CheckHeaders(ctx, p, d) })
}

func describeObject(n *metastore.Inode) *clusterpb.ObjectDescription {
	return wire.Version{Description: n.Description(), Dir: n.Dir, ID: n.ID, Length: n.Length, CreatedMs: n.CreateTime}.Object()
}

// isObject says whether an inode is a file that S3 clients see.
func isObject(n *metastore.Inode) bool { return n != nil && !n.Dir && n.Completed && n.Symlink == "" }
