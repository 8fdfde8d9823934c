package client

import (
	"cmp"
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
)

// CopyStored has the under file system copy a version of a persisted file, and returns when it has. The copy takes the place of the version
// to. If that has nothing but a Path, the file gets it as another name, as by [FS.Link].
//
// [errors.ErrUnsupported] says that nothing has changed, and that the caller has to copy the bytes.
func (f *FS) CopyStored(ctx context.Context, from, to Info, otherwise WriteType) (Info, error) {
	ctx = history.Pin(ctx, from.ClusterID)
	reserved, err := f.Reserve(ctx)
	if err != nil {
		return Info{}, err
	}
	req := &clusterpb.CopyStoredRequest{Original: from.ID, Id: reserved.ID, Number: to.FileNumber(), Replaces: to.ID, Operation: operationID()}
	ctx = f.changingAs(ctx, f.cfg.Writes, cmp.Or(otherwise, MustCache))
	if to.ID == 0 {
		req.Number, req.Path = from.FileNumber(), to.Path
	}
	reply, err := clusterpb.NewFilesClient(f.toLeader("copy", to.Path)).CopyStored(ctx, req)
	if err != nil {
		return Info{}, err
	}
	return infoOf(reply.GetInfo()), nil
}
