package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/ufs/uploads"
)

// Span is the bytes of a file from one offset up to another.
type Span = extent.Span

// NewBytes are bytes for a file.
type NewBytes struct {
	ID, Size int64  // the id is one of [FS.Reserve], also if there are no bytes
	Content  []byte `json:"-"` // all of them, if they were not written to workers; see [FS.TakesContent]
}

// Patch is a change of a part of a file. The masters apply it to whichever version the file has by then: they cut it, make it long
// enough, write, and append, in this order.
type Patch struct {
	Number   int64
	Bytes    NewBytes // those of Writes in their order, then those that are appended
	Base     int64    // the revision that the writer knows
	Cut      *int64   // nil: the file loses nothing
	WasEmpty bool     // at Base
	Least    int64    // length up to which it gets zeros
	Writes   []Span
	Exact    bool // ESTALE unless the file is at Base
	Same     bool // Writes has the bytes that were there at Base; ESTALE if they may have changed
	Modified time.Time
	Changed  time.Time // see [Info.StampBytes]

	// Rewrite says that its writer has emptied the file, and has written it from its start without a gap since. A rewrite that ends
	// inside of a longer one gets ESTALE, unless its writer has seen that one at Base, or Replaces says to remove it.
	Rewrite, Replaces bool

	Default WriteType // as in [Publication]
	Open    bool      // the file stays open: another version may follow soon
	Unasked bool      // no program waits, so the call does not wait for the under file system
	Timed   bool      // a timer sends it: EBUSY while another mount writes the file anew

	Withholding Withholding    `json:"-"`
	Early       *uploads.Early `json:",omitempty"` // has parts of Writes; nil: none has
}

// Patched is what a [Patch] has made.
type Patched struct {
	Info
	Crowded    Span  // a range of many pieces, which should be written anew; empty: none
	Unfinished bool  // the under file system waits for another version, see [Publication.Unfinished]
	Unstored   error // why the under file system has not got the file, if its write type waits for that
}

// Patch changes a part of a file. The [Session] does not hear of it, if there is only one.
//
// ENOENT says that the file is gone, EIDRM that it is only kept for those who have it open. EAGAIN says that the id is used, E2BIG to write
// the bytes to workers, ENODATA to write the file's bytes anew first, by a patch that is Same.
func (f *FS) Patch(ctx context.Context, path string, p Patch) (Patched, error) {
	req := &clusterpb.PatchRequest{
		Number: p.Number, Bytes: p.Bytes.message(), Base: p.Base, Cut: p.Cut, WasEmpty: p.WasEmpty, Least: p.Least, Writes: extent.Spans(p.Writes).Bounds(),
		Exact: p.Exact, Same: p.Same, Open: p.Open, Unasked: p.Unasked, Timed: p.Timed, Quiet: f.watches.Load() == 1, Operation: operationID(),
		Rewrite: p.Rewrite, Replaces: p.Replaces, Withholding: uint32(p.Withholding), Early: earlyMessage(p.Early),
	}
	req.StatusTime = statusTimeOf(p.Changed)
	if !p.Modified.IsZero() {
		req.ModifiedMs, req.ModifiedNanos = p.Modified.UnixMilli(), nanos(p.Modified)
	}
	ctx = f.changingAs(ctx, f.cfg.Writes, cmp.Or(p.Default, MustCache))
	reply, err := clusterpb.NewFilesClient(f.toLeader("write", path)).Patch(ctx, req)
	if err != nil {
		return Patched{}, f.noteContentRefused(err)
	}
	done := Patched{Info: infoOf(reply.GetInfo()), Crowded: Span{From: reply.GetCrowdedFrom(), To: reply.GetCrowdedTo()}, Unfinished: reply.GetUnfinished()}
	if why := reply.GetUnstored(); why != "" {
		done.Unstored = fmt.Errorf("%s: %w", why, &fs.PathError{Op: "write", Path: path, Err: cmp.Or(syscall.Errno(reply.GetUnstoredErrno()), syscall.EIO)})
	}
	return done, nil
}

func (b NewBytes) message() *clusterpb.NewBytes {
	return &clusterpb.NewBytes{Id: b.ID, Size: b.Size, Content: b.Content}
}

func (f *FS) noteContentRefused(err error) error {
	if errors.Is(err, syscall.E2BIG) {
		f.reserved.contentRefused.Store(time.Now().UnixNano())
	}
	return err
}

// Link gives a file another name, at which the under file system gets a copy of its bytes. ESTALE says that the file is not at the
// revision of which the copy was made. Other errors are those of [FS.Patch].
func (f *FS) Link(ctx context.Context, file Info, path string, copied NewBytes, otherwise WriteType) (Info, error) {
	req := &clusterpb.LinkRequest{Number: file.FileNumber(), Revision: file.Revision, Path: path, Bytes: copied.message(), Operation: operationID()}
	ctx = f.changingAs(history.Pin(ctx, file.ClusterID), f.cfg.Writes, cmp.Or(otherwise, MustCache))
	reply, err := clusterpb.NewFilesClient(f.toLeader("link", path)).Link(ctx, req)
	if err != nil {
		return Info{}, f.noteContentRefused(err)
	}
	return infoOf(reply.GetInfo()), nil
}

// Find describes a file or directory by its number, wherever it is. A file that has lost its last name is found while a mount has it open.
func (f *FS) Find(ctx context.Context, number int64) (Info, error) {
	reply, err := clusterpb.NewFilesClient(f.toLeader("stat", fmt.Sprint("file ", number))).Find(ctx, &clusterpb.FindRequest{Number: number})
	if err != nil {
		return Info{}, err
	}
	info := infoOf(reply.GetInfo())
	info.Gone = reply.GetGone()
	return info, nil
}
