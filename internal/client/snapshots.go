package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"slices"
	"strings"
	"time"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
)

// SnapshotOptions say how a snapshot is made.
type SnapshotOptions struct {
	Sync   bool // compare the tree with its source first, and not only if they are found to differ
	Stored bool // take the list that the directory has under this name, instead of the directory as it is

	At time.Time // take the directory as its bucket had it then; zero: as it is
}

// SharesBytes reports whether a file is in a snapshot, and its ID may also be that of other files. Its [Info.FileNumber] is its own.
func (i Info) SharesBytes() bool {
	return i.ReadOnly && i.Number != 0 && i.Number != i.ID && i.Revision == 0 && i.Links == 0
}

// CreateSnapshot makes a named version of a directory appear at /.snapshots/NAME, as a read-only mount. [Admin.Unmount] removes it.
func (a *Admin) CreateSnapshot(ctx context.Context, path, name string, o SnapshotOptions) (*clusterpb.CreatedSnapshot, error) {
	req := &clusterpb.CreateSnapshotRequest{Path: path, Name: name, Id: strings.ToLower(rand.Text()[:16]), Stored: o.Stored, Sync: o.Sync}
	if !o.At.IsZero() {
		req.Id, req.Past = "", &clusterpb.PastInstant{Id: req.Id, TimeMs: o.At.UnixMilli()}
	}
	return clusterpb.NewSnapshotsClient(a.conn.toLeader("snapshot", path)).CreateSnapshot(ctx, req)
}

// SnapshotList returns the list of a snapshot, as it is stored.
func (a *Admin) SnapshotList(ctx context.Context, name string) ([]byte, error) {
	return callLeader(ctx, a.conn, "snapshot", name, func(ctx context.Context, conn *grpc.ClientConn) ([]byte, error) {
		stream, err := clusterpb.NewSnapshotsClient(conn).ExportSnapshot(ctx, &clusterpb.SnapshotName{Name: name})
		if err != nil {
			return nil, err
		}
		var list bytes.Buffer
		for {
			part, err := stream.Recv()
			if err == io.EOF {
				return list.Bytes(), nil
			}
			if err != nil {
				return nil, err
			}
			list.Write(part.GetData())
		}
	})
}

// VerifySnapshot says which files of a snapshot cannot be read from its source now.
func (a *Admin) VerifySnapshot(ctx context.Context, name string) (*clusterpb.VerifiedSnapshot, error) {
	return clusterpb.NewSnapshotsClient(a.conn.toLeader("verify", name)).VerifySnapshot(ctx, &clusterpb.SnapshotName{Name: name})
}

// RestoreFile has the store copy a file of a snapshot to target, in place of the file with the id replaces, if that is not 0. ENOTSUP says
// that the caller has to copy it.
func (a *Admin) RestoreFile(ctx context.Context, path, target string, replaces int64) error {
	req := &clusterpb.RestoreFileRequest{Path: path, Target: target, Replaces: replaces}
	return change(ctx, clusterpb.NewSnapshotsClient(a.conn.toLeader("restore", target)).RestoreFile, req)
}

// FindOmitted takes the relative paths of files that a directory of a snapshot lacks. It returns those that the bucket had at the
// snapshot's instant, going by each key's own versions.
func (a *Admin) FindOmitted(ctx context.Context, dir string, names []string) (omitted []string, err error) {
	omitted, _, err = a.FindOmittedOrExpired(ctx, dir, names)
	return omitted, err
}

// FindOmittedOrExpired is [Admin.FindOmitted] that also names a lifecycle rule, if one may have removed the evidence of the other files.
func (a *Admin) FindOmittedOrExpired(ctx context.Context, dir string, names []string) (omitted []string, expiry string, err error) {
	const namesPerCall = 256
	for batch := range slices.Chunk(names, namesPerCall) {
		req := &clusterpb.FindOmittedRequest{Path: dir}
		for _, name := range batch {
			req.Names = append(req.Names, []byte(name))
		}
		reply, err := clusterpb.NewSnapshotChecksClient(a.conn.toLeader("restore", dir)).FindOmitted(ctx, req)
		if err != nil {
			return nil, "", err
		}
		expiry = cmp.Or(expiry, reply.GetExpiry())
		for i, name := range batch {
			if existed := reply.GetExisted(); i >= len(existed) || existed[i] {
				omitted = append(omitted, name)
			}
		}
	}
	return omitted, expiry, nil
}
