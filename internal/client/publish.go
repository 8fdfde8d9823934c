package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"
	"goosefs/ufs/uploads"
)

// A file can be written before it has a name: [FS.Reserve] gives it an id, [FS.Fill] writes its bytes, and [FS.Publish] gives it a
// path, in one call to the masters. Until then nobody sees it, and a path that it replaces keeps what it had.

// reservedFor is how long a reserved id is used. The masters keep it for longer, for the file to be written.
const reservedFor = time.Hour

// reserved are ids for new files.
type reserved struct {
	contentRefused atomic.Int64 // when the masters last did, Unix nanoseconds

	mu struct {
		sync.Mutex
		ids       []int64
		cluster   string
		blockSize int64
		since     time.Time
	}
}

// Reserve gives an id and a block size to a file that is about to be written.
func (f *FS) Reserve(ctx context.Context) (Info, error) {
	r := &f.reserved
	r.mu.Lock()
	defer r.mu.Unlock()
	if f.historyEnded.Swap(false) {
		r.mu.ids = nil
	}
	if len(r.mu.ids) == 0 || time.Since(r.mu.since) > reservedFor {
		reply, err := clusterpb.NewWritesClient(f.toLeader("create", "a new file")).Reserve(unordered(ctx), &clusterpb.ReserveRequest{})
		if err != nil {
			return Info{}, err
		}
		if len(reply.GetIds()) == 0 {
			return Info{}, &fs.PathError{Op: "create", Path: "a new file", Err: syscall.EIO}
		}
		r.mu.ids, r.mu.cluster, r.mu.blockSize, r.mu.since = reply.GetIds(), reply.GetClusterId(), reply.GetBlockSize(), time.Now()
	}
	id := r.mu.ids[0]
	r.mu.ids = r.mu.ids[1:]
	return Info{ID: id, ClusterID: r.mu.cluster, BlockSize: r.mu.blockSize}, nil
}

// Discard has the workers drop what was written of a file that is not to be published.
func (f *FS) Discard(ctx context.Context, written Info) error {
	req := &pb.RemoveBlocksPRequest{}
	for at := int64(0); at < written.Length; at += written.BlockSize {
		req.BlockIds = append(req.BlockIds, wire.BlockID(written.ID, at/written.BlockSize))
	}
	return change(history.Pin(ctx, written.ClusterID), f.files("discard", written.Path).RemoveBlocks, req)
}

// Over says what a published file may take the place of.
type Over int

// What may be there. The numbers are those of the wire.
const (
	OverNothing Over = iota
	OverAnyFile
	OverThisFile // the one that [Publication.Replaces] names, wherever it is by now
)

// Publication is a written file that is to have a path.
type Publication struct {
	Path     string
	Written  Info   // what [FS.Reserve] gave, with its length; zero for an empty file
	Content  []byte // all its bytes, if they were not written to workers; see [FS.TakesContent]
	Over     Over
	Replaces int64     // id of the file that it was made from: ESTALE if that is gone
	Mode     uint32    // of a new file; 0666 less the umask by default. One that is replaced keeps its own
	Modified time.Time // now by default
	Changed  time.Time // the same, see [Info.StampBytes]
	Default  WriteType // where the bytes go if neither [Config.Writes] nor the namespace says; MustCache by default

	Directory    int64  // id of the directory of a new file, which gets it wherever it is by now; 0: not known
	Owner, Group string // of a new file, if this client is a superuser; its own by default

	Unfinished bool // another version follows soon: the under file system can wait for it
	Quiet      bool // the [Session] need not hear of it, if there is only one

	Withholding Withholding // of a new file, or of one that replaces itself
}

// Publish gives a written file its path, in one step: whoever opens the path gets what was there or the new file, whole. If its
// write type has it in the under file system when it is closed, Publish returns when it is there.
func (f *FS) Publish(ctx context.Context, p Publication) (Info, error) {
	if p.Mode == 0 {
		p.Mode = 0o666 &^ f.cfg.Umask
	}
	req := &clusterpb.PublishRequest{
		Path: p.Path, Operation: randomID(), Id: p.Written.ID, Length: p.Written.Length, Over: clusterpb.PublishRequest_Over(p.Over),
		Replaces: p.Replaces, Mode: p.Mode, WriteType: int32(cmp.Or(f.cfg.Writes, p.Default)), Unfinished: p.Unfinished, Content: p.Content,
		Directory: p.Directory, Owner: p.Owner, Group: p.Group, Quiet: p.Quiet && f.watches.Load() == 1, Withholding: uint32(p.Withholding),
		StatusTime: statusTimeOf(p.Changed),
	}
	if !p.Modified.IsZero() {
		req.ModifiedMs, req.ModifiedNanos = p.Modified.UnixMilli(), nanos(p.Modified)
	}
	call := clusterpb.WritesClient.Publish
	if len(p.Content) > 0 {
		call = clusterpb.WritesClient.PublishContent
	}
	ctx = f.changingAs(history.Pin(ctx, p.Written.ClusterID), f.cfg.Writes, cmp.Or(p.Default, MustCache))
	reply, err := call(clusterpb.NewWritesClient(f.toLeader("publish", p.Path)), ctx, req)
	if len(p.Content) > 0 && errors.Is(err, errors.ErrUnsupported) {
		f.reserved.contentRefused.Store(time.Now().UnixNano())
	}
	if err != nil {
		return Info{}, err
	}
	return infoOf(reply.GetInfo()), nil
}

// MaxContent is the length of the longest [Publication.Content].
const MaxContent = 64 << 10

const contentPause = time.Second // after the masters refused content

// TakesContent says whether a file of this length is worth publishing with its [Publication.Content]: that is one call instead of many.
// The masters may still refuse it, with [errors.ErrUnsupported].
func (f *FS) TakesContent(length int64) bool {
	return 0 < length && length <= MaxContent && f.cfg.DurableCopiesMin <= 1 && time.Since(time.Unix(0, f.reserved.contentRefused.Load())) > contentPause
}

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
		return Patched{}, f.reserved.noteContentRefused(err)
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

func (r *reserved) noteContentRefused(err error) error {
	if errors.Is(err, syscall.E2BIG) {
		r.contentRefused.Store(time.Now().UnixNano())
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
		return Info{}, f.reserved.noteContentRefused(err)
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

// ErrMoved says that a call under [Expect] has done nothing, because the file or directory is not at that path any more. [FS.Find] says where it is.
const ErrMoved = syscall.EREMCHG

// Expect ties the calls under the context to the file or directory with a number, which was at a path. If it has been moved, a change
// fails with [ErrMoved], and so does a call that finds nothing.
func Expect(ctx context.Context, path string, number int64) context.Context {
	return wire.Expect(ctx, wire.Expected{Path: path, Number: number})
}

// Withholding keeps a file that is new, or is written anew, from its under file system. Other clients see it. It lasts until the writer
// publishes the file without it, or its [Session] ends.
type Withholding uint8

// The states.
const (
	NotWithheld     Withholding = iota
	WithheldOpen                // no other change waits for the file
	WithheldClosing             // later changes wait for it, as for a closed file: the writer soon says whether it is one
)
