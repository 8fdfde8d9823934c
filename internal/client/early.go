package client

import (
	"cmp"
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs/uploads"
)

// BeginEarly begins the upload of a file that is still being written. [errors.ErrUnsupported] says that no bucket is to get the file.
// otherwise is as [Patch.Default].
func (f *FS) BeginEarly(ctx context.Context, path string, number int64, otherwise WriteType) (id uint64, _ uploads.Layout, _ error) {
	ctx = f.changingAs(ctx, f.cfg.Writes, cmp.Or(otherwise, MustCache))
	reply, err := clusterpb.NewFilesClient(f.toLeader("upload", path)).BeginEarly(ctx, &clusterpb.EarlyUpload{Number: number})
	layout := uploads.Layout{First: reply.GetFirst(), Grows: reply.GetGrows(), Parallel: int(reply.GetParallel()), Follows: reply.GetFollows()}
	return reply.GetId(), layout, err
}

// SendEarly has workers send the parts of such an upload. It soon returns those that have ended, and is called again with the others. It
// sets the Status of e.
func (f *FS) SendEarly(ctx context.Context, path string, e *uploads.Early) (ended []uploads.Part, _ error) {
	reply, err := clusterpb.NewFilesClient(f.toLeader("upload", path)).SendEarly(ctx, earlyMessage(e))
	e.Status = uploads.Status{Pinned: reply.GetPinned(), Recalled: reply.GetRecalled()}
	for _, p := range reply.GetParts() {
		ended = append(ended, uploads.Part{Index: int(p.GetIndex()), Source: p.GetSource(), Receipt: p.GetReceipt(), Failure: p.GetFailure()})
	}
	return ended, err
}

// AbortEarly gives up such an upload, unless a patch has taken it.
func (f *FS) AbortEarly(ctx context.Context, number int64, id uint64) error {
	return change(ctx, clusterpb.NewFilesClient(f.toLeader("upload", "a new file")).AbortEarly, &clusterpb.EarlyUpload{Number: number, Id: id})
}

func earlyMessage(e *uploads.Early) *clusterpb.EarlyUpload {
	if e == nil {
		return nil
	}
	m := &clusterpb.EarlyUpload{Number: e.Number, Id: e.ID, Through: e.Through, Pinned: e.Pin, WrittenMs: e.Written.UnixMilli()}
	for _, p := range e.Parts {
		m.Parts = append(m.Parts, &clusterpb.EarlyPart{Index: int32(p.Index), Source: p.Source, Offset: p.Offset, Size: p.Size, Receipt: p.Receipt})
	}
	return m
}
