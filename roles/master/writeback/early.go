package writeback

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/uploads"
)

// earlyUpload is what the leader knows of an upload whose file is still being written ([metastore.EarlyParts]).
//
// The mount says which bytes in the cache are which part, and collects the receipts (early_parts.go). Its patch seals the upload: it names the
// parts that are still right. The put of that version sends the others, and completes it (put_parts.go). None of this is in the journal. A new
// leader gets the receipts from the mount, or after the patch sends the file anew.
//
// At most one request for each part is in flight. The lock of [EarlyUploads] guards all that changes.
type earlyUpload struct {
	ctx       context.Context // of its parts; it ends when the upload is given up
	giveUp    context.CancelFunc
	parts     map[int32]*earlyPart // the latest that was ordered, by index
	sealed    map[int32]*earlyPart // nil: no patch has come
	unwritten time.Time            // since when the file has had no writer
	missing   time.Time            // since when the store has denied that it has the upload; zero: it does not
	recalls   atomic.Int32         // changes that wait for it, see [Log.recall]
}

// EarlyUploads owns the uploads of files that are still being written, and has workers send their parts.
type EarlyUploads struct {
	*stores
	senders    *Senders
	inherited  uint64                                                     // the last record that another leader may have tried
	awaitPath  func(context.Context, metastore.Mount, string, bool) error // [Log.awaitPath]
	reconsider func(seq uint64)                                           // has the schedule look at a record again

	mu    sync.Mutex
	bySeq map[uint64]*earlyUpload // by the numbers of their records
}

func (e *EarlyUploads) of(seq uint64) *earlyUpload {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.bySeq == nil {
		e.bySeq = map[uint64]*earlyUpload{}
	}
	u := e.bySeq[seq]
	if u == nil {
		u = &earlyUpload{parts: map[int32]*earlyPart{}}
		u.ctx, u.giveUp = context.WithCancel(e.ctx)
		e.bySeq[seq] = u
	}
	return u
}

// all returns the numbers of the records of all uploads.
func (e *EarlyUploads) all() []uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.bySeq))
}

// noteWriter is called when the writer of an upload is heard of.
func (e *EarlyUploads) noteWriter(u *earlyUpload) {
	e.mu.Lock()
	defer e.mu.Unlock()
	u.unwritten = time.Now()
}

func (e *EarlyUploads) partsOf(u *earlyUpload) (ordered, sealed map[int32]*earlyPart) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(u.parts), u.sealed
}

func (e *EarlyUploads) forget(seq uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if u := e.bySeq[seq]; u != nil {
		u.giveUp()
		delete(e.bySeq, seq)
	}
}

// Begin begins the upload of the next version of a file.
func (e *EarlyUploads) Begin(ctx context.Context, f metastore.File) (begun *clusterpb.EarlyLayout, err error) {
	m := e.Store.MountAt(f.Path)
	e.awaitWorkers(ctx)
	err = e.useBucket(m, func(s store, bucket uploads.Bucket) error {
		if f.Linked || !e.Workers.AnyLive() {
			return errorf(f.Path, syscall.ENOTSUP, "%s has several names, or no worker is running", f.Path)
		}
		if err := e.awaitPath(ctx, m, f.Path, false); err != nil { // Amazon completes no upload whose key has changed since it began
			return err
		}
		if f, err = e.Store.File(f.FileNumber()); err != nil {
			return err
		}
		begun, err = e.begin(s, bucket, m, f)
		return err
	})
	if err == nil && ctx.Err() != nil {
		e.giveUp(begun.Id)
	}
	return begun, err
}

// awaitWorkers gives the workers a moment to report to a new leader.
func (e *EarlyUploads) awaitWorkers(ctx context.Context) {
	for began := time.Now(); !e.Workers.AnyLive() && time.Since(began) < silenceLimit && ctx.Err() == nil; {
		retry.Sleep(ctx, earlyAnswer)
	}
}

// begin goes on when its caller has gone: an upload whose answer is lost cannot be aborted.
func (e *EarlyUploads) begin(s store, bucket uploads.Bucket, m metastore.Mount, f metastore.File) (*clusterpb.EarlyLayout, error) {
	draft := &metastore.Record{Name: nameIn(m, f.Path), Token: e.Cluster + "-" + rand.Text(), Length: -1, Over: metastore.Stored{Version: cmp.Or(f.Version, f.Outdated)}}
	d := draftOf(draft)
	if s.keeper() != nil {
		d.Attributes = &ufs.Attributes{Mode: f.StoredMode(), HasMode: true}
	}
	d.Edit = f.Version != "" || f.Edit != metastore.NoEdit || e.Store.IsOldEdit(&f.Inode)
	mergeInto(&d, &f.Inode)
	upload, err := s.Begin(e.ctx, d)
	if err != nil {
		return nil, forCallers(draft, f.Path, err)
	}
	result, err := e.Leader.ProposeReserved(e.ctx, metastore.BeginUpload{
		Header: e.Leader.Header(), Early: f.FileNumber(), Mode: f.StoredMode(), Name: draft.Name, Token: draft.Token, Upload: upload, Follows: true,
	})
	if err != nil {
		_ = e.cancelUpload(m, draft, upload) // it has no byte
		return nil, err
	}
	layout, err := bucket.LayoutOf(upload)
	return &clusterpb.EarlyLayout{
		Id: uint64(result.Reserved), First: layout.First, Grows: layout.Grows, Parallel: int32(layout.Parallel), Follows: true,
	}, err
}

// open finds the upload that a mount names, if no patch has taken it and it is not given up.
func (e *EarlyUploads) open(req *clusterpb.EarlyUpload) (*metastore.Record, *earlyUpload, error) {
	if r, _ := e.Store.Record(req.GetId()); r != nil && r.Early != 0 && r.Early == req.GetNumber() && r.File == 0 && !r.Tried && r.Binding != metastore.Displaced {
		if u := e.of(r.Seq); u.ctx.Err() == nil {
			return r, u, nil
		}
	}
	return nil, nil, errGivenUp()
}

func errGivenUp() error {
	return errorf("", syscall.ENOSPC, "the upload of the file has been given up")
}

// Abort gives up an upload, unless a patch has taken it.
func (e *EarlyUploads) Abort(req *clusterpb.EarlyUpload) {
	if r, _, err := e.open(req); err == nil {
		e.giveUp(r.Seq)
	}
}

func (e *EarlyUploads) giveUp(seq uint64) {
	e.of(seq).giveUp()
	e.reconsider(seq)
}

// abandoned reports whether an early upload is to be aborted. From then on it stays so.
func (e *EarlyUploads) abandoned(r *metastore.Record) bool {
	u := e.of(r.Seq)
	var needless bool
	if r.File == 0 {
		needless = e.unwritten(r, u)
	} else {
		n, _, _ := e.Store.Get(r.File) // before its put, which the end of the withholding adds
		put := e.Store.RecordOf(r.File, metastore.Put)
		if put != nil && put.Upload == r.Upload {
			e.noteWriter(u) // in case it is given back
			return false    // the put has taken it over
		}
		needless = put == nil && !n.Withheld || put != nil && (put.Park != metastore.NotParked || put.Name != r.Name && !n.Withheld)
		if now, _ := e.Store.Record(r.Seq); now != r { // a held put has given it back
			return false
		}
	}
	if needless || r.Tried || r.Restored || r.Binding == metastore.Displaced {
		u.giveUp()
	}
	return u.ctx.Err() != nil
}

// unwritten reports whether the file of an early upload is gone, or its writer is.
func (e *EarlyUploads) unwritten(r *metastore.Record, u *earlyUpload) bool {
	f, err := e.Store.File(r.Early)
	written, _ := e.writerOf(r.Early)
	e.mu.Lock()
	defer e.mu.Unlock()
	if written || u.unwritten.IsZero() {
		u.unwritten = time.Now()
	}
	return err != nil || f.Gone || time.Since(u.unwritten) > abandonedAfter+quietWait
}

// freeStaged has the workers drop the parts that were staged for an upload that has been aborted. Its writer may be dead.
func (e *EarlyUploads) freeStaged(seq uint64) {
	u := e.of(seq)
	var staged []int64
	e.mu.Lock()
	for _, p := range u.parts {
		if p.staged && e.Store.Reserved(p.source) {
			staged = append(staged, p.source)
		}
	}
	e.mu.Unlock()
	e.Workers.FreeOnHolders(staged)
}

// awaitAborts gives the stores a moment to forget the abandoned uploads. A flush may be the last thing that a cluster does.
func (l *Log) awaitAborts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cancelLimit)
	defer cancel()
	for _, seq := range l.Early.all() {
		if r, _ := l.Store.Record(seq); r != nil && l.Early.abandoned(r) {
			_ = l.await(ctx, seq) // the log goes on with it
		}
	}
}

// recallLimit is how long a change waits for the writer of a pinned upload to publish its file.
const recallLimit = 2 * time.Minute

// pin makes an upload [metastore.Pinned] if it can be, and returns its record.
func (e *EarlyUploads) pin(ctx context.Context, r *metastore.Record) (*metastore.Record, error) {
	if r.Binding != metastore.Follows {
		return r, nil
	}
	step := metastore.Step{Seq: r.Seq, Kind: metastore.Pin, Token: r.Token}
	if _, err := e.Leader.ProposeReserved(ctx, metastore.Advance{Header: e.Leader.Header(), Steps: []metastore.Step{step}}); err != nil {
		return nil, err
	}
	now, _ := e.Store.Record(r.Seq)
	if now == nil || now.Binding == metastore.Displaced {
		return nil, errGivenUp()
	}
	return now, nil
}

// recall has the writer of a pinned upload publish its file, and returns when the upload is no longer in the way. The writer hears of that
// in the answer to [EarlyUploads.Send], which it calls at least once a second.
func (l *Log) recall(ctx context.Context, r *metastore.Record) error {
	u := l.Early.of(r.Seq)
	u.recalls.Add(1)
	defer u.recalls.Add(-1)
	began := time.Now()
	return l.until(ctx, func(uint64) (bool, error) {
		if now, _ := l.Store.Record(r.Seq); now == nil || now.File != 0 || now.Tried {
			return true, nil
		}
		if time.Since(began) < recallLimit {
			return false, nil
		}
		at := l.pathOf(r)
		return false, errorf(at, syscall.EBUSY, "a file that is larger than the cache is being uploaded as %s, and its mount cannot store it yet", at)
	})
}

// Seal takes the parts that a patch of size bytes names, and returns what its command says of them. It fails only if the patch has no
// other bytes.
func (e *EarlyUploads) Seal(req *clusterpb.EarlyUpload, size int64) (metastore.EarlyParts, error) {
	sealed := metastore.EarlyParts{Seq: req.GetId(), Written: req.GetWrittenMs()}
	if req.GetThrough() {
		var err error
		sealed.Receipt, err = e.join(req, size)
		return sealed, err
	}
	_, u, err := e.open(req)
	if err != nil {
		return metastore.EarlyParts{}, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	var sent int64
	u.sealed = map[int32]*earlyPart{}
	for _, named := range req.GetParts() {
		p := u.parts[named.GetIndex()]
		if named.GetReceipt() != "" {
			p = newEarlyPart(named)
			p.receipt, sent = named.GetReceipt(), sent+p.size
			close(p.over)
		}
		if p.is(named) {
			u.sealed[named.GetIndex()] = p
		}
	}
	sealed.KeepsName = 3*sent >= size // as much again is usually in flight
	return sealed, nil
}

// noReceipt stands for that of an upload that has ended. The metastore refuses its patch, unless it has applied it before.
const noReceipt = "none"

// join returns the receipt of an upload that has all of its file. A repeated patch may have attached it already.
func (e *EarlyUploads) join(req *clusterpb.EarlyUpload, size int64) (receipt string, err error) {
	r, _ := e.Store.Record(req.GetId())
	if r == nil || r.Early != req.GetNumber() {
		return noReceipt, nil
	}
	e.noteWriter(e.of(r.Seq))
	var receipts []string
	for _, p := range req.GetParts() {
		receipts = append(receipts, p.GetReceipt())
	}
	err = e.useBucket(e.mountOf(r.Mount), func(_ store, bucket uploads.Bucket) (err error) {
		if receipt, err = bucket.Join(r.Upload, size, receipts); err != nil {
			err = errorf(r.Name, syscall.EINVAL, "%v", err)
		}
		return err
	})
	return receipt, err
}

// earlyOf returns the record of the early upload that a put can complete, or nil. It gives up one that is of no use.
func (t *try) earlyOf(k *task) *metastore.Record {
	r := t.Store.RecordOf(k.File, metastore.Upload)
	if r == nil || r.Early == 0 {
		return nil
	}
	u := t.log.Early.of(r.Seq)
	t.log.Early.mu.Lock()
	sealed := u.sealed != nil
	t.log.Early.mu.Unlock()
	n, _, err := t.Store.Get(k.File)
	if sealed && u.ctx.Err() == nil && r.Mount == k.Mount && r.Name == k.Name && k.From == "" && (r.KeepsName || err != nil || r.Describes(&n)) {
		return r
	}
	t.log.Early.giveUp(r.Seq)
	return nil
}
