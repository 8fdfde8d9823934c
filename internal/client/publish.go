package client

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"
)

// A file can be written before it has a name: [FS.Reserve] gives it an id, [FS.Fill] writes its bytes, and [FS.Publish] gives it a
// path, in one call to the masters. Until then nobody sees it, and a path that it replaces keeps what it had.

// reservedFor is how long a reserved id is used. The masters keep it for longer, for the file to be written.
const reservedFor = time.Hour

// reserved are ids for new files.
type reserved struct {
	contentRefused atomic.Int64 // when the masters last did, Unix nanoseconds
	stale          atomic.Bool  // a history has ended since the ids were reserved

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
	if r.stale.Swap(false) {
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
