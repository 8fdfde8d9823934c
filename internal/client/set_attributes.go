package client

import (
	"context"
	"time"

	"goosefs/internal/wire/pb"
)

// Attributes are those that [FS.SetAttributes] changes; nil leaves one as it is.
type Attributes struct {
	Mode         *uint32
	Owner, Group *string
	Recursive    bool // all that is below the path, too

	Modified, Accessed *time.Time

	Quiet bool // the [Session] need not hear of it, if there is only one
}

// SetAttributes changes owner, group, permission bits and times of path. The under file system gets the bits and the time of
// modification.
func (f *FS) SetAttributes(ctx context.Context, path string, a Attributes) error {
	_, err := f.ChangeAttributes(ctx, path, a)
	return err
}

// ChangeAttributes is SetAttributes that, with a.Quiet, returns what the path is afterwards. The Info is zero if the masters do not say.
func (f *FS) ChangeAttributes(ctx context.Context, path string, a Attributes) (Info, error) {
	o := &pb.SetAttributePOptions{Owner: a.Owner, Group: a.Group, Recursive: &a.Recursive, CommonOptions: newOperation()}
	if a.Mode != nil {
		o.Mode = modeOf(*a.Mode)
	}
	o.LastModificationTimeMs, o.LastAccessTimeMs = unixMilli(a.Modified), unixMilli(a.Accessed)
	o.ModificationNanos, o.AccessNanos = nanosIfAny(a.Modified), nanosIfAny(a.Accessed)
	req := &pb.SetAttributePRequest{Path: &path, Options: o}
	ctx = f.changing(ctx)
	if a.Quiet {
		ctx = f.quietly(ctx)
	}
	reply, err := f.files("setattribute", path).SetAttribute(ctx, req)
	if reply.GetFileInfo() == nil {
		return Info{}, err
	}
	return infoOf(reply.GetFileInfo()), nil
}

func unixMilli(t *time.Time) *int64 {
	if t == nil {
		return nil
	}
	return new(t.UnixMilli())
}

func nanosIfAny(t *time.Time) *int32 {
	if t == nil || nanos(*t) == 0 {
		return nil
	}
	return new(nanos(*t))
}
