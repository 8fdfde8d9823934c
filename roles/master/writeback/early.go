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
// At most one request for each part is in flight. The lock of [earlyUploads] guards all that changes.
type earlyUpload struct {
	ctx       context.Context // of its parts; it ends when the upload is given up
	giveUp    context.CancelFunc
	parts     map[int32]*earlyPart // the latest that was ordered, by index
	sealed    map[int32]*earlyPart // nil: no patch has come
	unwritten time.Time            // since when the file has had no writer
	missing   time.Time            // since when the store has denied that it has the upload; zero: it does not
	recalls   atomic.Int32         // changes that wait for it, see early_pin.go
}

// earlyUploads has them by the numbers of their records. The zero value is empty.
type earlyUploads struct {
	mu    sync.Mutex
	bySeq map[uint64]*earlyUpload
}

func (s *earlyUploads) of(ctx context.Context, seq uint64) *earlyUpload {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bySeq == nil {
		s.bySeq = map[uint64]*earlyUpload{}
	}
	u := s.bySeq[seq]
	if u == nil {
		u = &earlyUpload{parts: map[int32]*earlyPart{}}
		u.ctx, u.giveUp = context.WithCancel(ctx)
		s.bySeq[seq] = u
	}
	return u
}

// noteWriter is called when the writer of an upload is heard of.
func (s *earlyUploads) noteWriter(u *earlyUpload) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u.unwritten = time.Now()
}

func (s *earlyUploads) partsOf(u *earlyUpload) (ordered, sealed map[int32]*earlyPart) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(u.parts), u.sealed
}

func (s *earlyUploads) forget(seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u := s.bySeq[seq]; u != nil {
		u.giveUp()
		delete(s.bySeq, seq)
	}
}

// useBucket calls do with the store of a mount. ENOTSUP says that it is no bucket.
func (l *Log) useBucket(m metastore.Mount, do func(store, uploads.Bucket) error) error {
	if err := stopped(m); err != nil {
		return err
	}
	return l.use(m, func(s store) error {
		bucket, is := s.plain.(uploads.Bucket)
		if !is {
			return errorf(m.Path, syscall.ENOTSUP, "%s is no bucket", m.Path)
		}
		return do(s, bucket)
	})
}

// BeginEarly begins the upload of the next version of a file.
func (l *Log) BeginEarly(ctx context.Context, f metastore.File) (begun *clusterpb.EarlyLayout, err error) {
	m := l.Store.MountAt(f.Path)
	l.awaitWorkers(ctx)
	err = l.useBucket(m, func(s store, bucket uploads.Bucket) error {
		if f.Linked || !l.Workers.AnyLive() {
			return errorf(f.Path, syscall.ENOTSUP, "%s has several names, or no worker is running", f.Path)
		}
		if err := l.AwaitPath(ctx, m, f.Path); err != nil { // Amazon completes no upload whose key has changed since it began
			return err
		}
		if f, err = l.Store.File(f.FileNumber()); err != nil {
			return err
		}
		begun, err = l.beginEarly(s, bucket, m, f)
		return err
	})
	if err == nil && ctx.Err() != nil {
		l.giveUpEarly(begun.Id)
	}
	return begun, err
}

// awaitWorkers gives the workers a moment to report to a new leader.
func (l *Log) awaitWorkers(ctx context.Context) {
	for began := time.Now(); !l.Workers.AnyLive() && time.Since(began) < silenceLimit && ctx.Err() == nil; {
		retry.For(ctx, earlyAnswer)
	}
}

// beginEarly goes on when its caller has gone: an upload whose answer is lost cannot be aborted.
func (l *Log) beginEarly(s store, bucket uploads.Bucket, m metastore.Mount, f metastore.File) (*clusterpb.EarlyLayout, error) {
	draft := &metastore.Record{Name: nameIn(m, f.Path), Token: l.Cluster + "-" + rand.Text(), Length: -1, Over: metastore.Stored{Version: cmp.Or(f.Version, f.Outdated)}}
	d := draftOf(draft)
	if s.keeper() != nil {
		d.Attributes = &ufs.Attributes{Mode: f.StoredMode(), HasMode: true}
	}
	d.Edit = f.Version != "" || f.Edit != metastore.NoEdit || l.Store.IsOldEdit(&f.Inode)
	mergeInto(&d, &f.Inode)
	upload, err := s.Begin(l.ctx, d)
	if err != nil {
		return nil, forCallers(draft, f.Path, err)
	}
	result, err := l.Leader.ProposeReserved(l.ctx, metastore.BeginUpload{
		Header: l.Leader.Header(), Early: f.FileNumber(), Mode: f.StoredMode(), Name: draft.Name, Token: draft.Token, Upload: upload, Follows: true,
	})
	if err != nil {
		_ = l.cancelUpload(m, draft, upload) // it has no byte
		return nil, err
	}
	layout, err := bucket.LayoutOf(upload)
	return &clusterpb.EarlyLayout{
		Id: uint64(result.Reserved), First: layout.First, Grows: layout.Grows, Parallel: int32(layout.Parallel), Follows: true,
	}, err
}

// openEarly finds the upload that a mount names, if no patch has taken it and it is not given up.
func (l *Log) openEarly(req *clusterpb.EarlyUpload) (*metastore.Record, *earlyUpload, error) {
	if r, _ := l.Store.Record(req.GetId()); r != nil && r.Early != 0 && r.Early == req.GetNumber() && r.File == 0 && !r.Tried && r.Binding != metastore.Displaced {
		if u := l.early.of(l.ctx, r.Seq); u.ctx.Err() == nil {
			return r, u, nil
		}
	}
	return nil, nil, errGivenUp()
}

func errGivenUp() error {
	return errorf("", syscall.ENOSPC, "the upload of the file has been given up")
}

// AbortEarly gives up an upload, unless a patch has taken it.
func (l *Log) AbortEarly(req *clusterpb.EarlyUpload) {
	if r, _, err := l.openEarly(req); err == nil {
		l.giveUpEarly(r.Seq)
	}
}

func (l *Log) giveUpEarly(seq uint64) {
	l.early.of(l.ctx, seq).giveUp()
	l.reconsider(seq)
}

// abandoned reports whether an early upload is to be aborted. From then on it stays so.
func (l *Log) abandoned(r *metastore.Record) bool {
	u := l.early.of(l.ctx, r.Seq)
	var needless bool
	if r.File == 0 {
		needless = l.unwritten(r, u)
	} else {
		n, _, _ := l.Store.Get(r.File) // before its put, which the end of the withholding adds
		put := l.Store.RecordOf(r.File, metastore.Put)
		if put != nil && put.Upload == r.Upload {
			l.early.noteWriter(u) // in case it is given back
			return false          // the put has taken it over
		}
		needless = put == nil && !n.Withheld || put != nil && (put.Park != metastore.NotParked || put.Name != r.Name && !n.Withheld)
		if now, _ := l.Store.Record(r.Seq); now != r { // a held put has given it back
			return false
		}
	}
	if needless || r.Tried || r.Restored || r.Binding == metastore.Displaced {
		u.giveUp()
	}
	return u.ctx.Err() != nil
}

// unwritten reports whether the file of an early upload is gone, or its writer is.
func (l *Log) unwritten(r *metastore.Record, u *earlyUpload) bool {
	f, err := l.Store.File(r.Early)
	written, _ := l.writerOf(r.Early)
	l.early.mu.Lock()
	defer l.early.mu.Unlock()
	if written || u.unwritten.IsZero() {
		u.unwritten = time.Now()
	}
	return err != nil || f.Gone || time.Since(u.unwritten) > abandonedAfter+quietWait
}

// freeStaged has the workers drop the parts that were staged for an upload that has been aborted. Its writer may be dead.
func (l *Log) freeStaged(seq uint64) {
	u := l.early.of(l.ctx, seq)
	var staged []int64
	l.early.mu.Lock()
	for _, p := range u.parts {
		if p.staged && l.Store.Reserved(p.source) {
			staged = append(staged, p.source)
		}
	}
	l.early.mu.Unlock()
	l.Workers.FreeOnHolders(staged)
}

// awaitAborts gives the stores a moment to forget the abandoned uploads. A flush may be the last thing that a cluster does.
func (l *Log) awaitAborts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cancelLimit)
	defer cancel()
	l.early.mu.Lock()
	all := slices.Collect(maps.Keys(l.early.bySeq))
	l.early.mu.Unlock()
	for _, seq := range all {
		if r, _ := l.Store.Record(seq); r != nil && l.abandoned(r) {
			_ = l.await(ctx, seq) // the log goes on with it
		}
	}
}

// recallLimit is how long a change waits for the writer of a pinned upload to publish its file.
const recallLimit = 2 * time.Minute

// pin makes an upload [metastore.Pinned] if it can be, and returns its record.
func (l *Log) pin(ctx context.Context, r *metastore.Record) (*metastore.Record, error) {
	if r.Binding != metastore.Follows {
		return r, nil
	}
	step := metastore.Step{Seq: r.Seq, Kind: metastore.Pin, Token: r.Token}
	if _, err := l.Leader.ProposeReserved(ctx, metastore.Advance{Header: l.Leader.Header(), Steps: []metastore.Step{step}}); err != nil {
		return nil, err
	}
	now, _ := l.Store.Record(r.Seq)
	if now == nil || now.Binding == metastore.Displaced {
		return nil, errGivenUp()
	}
	return now, nil
}

// recall has the writer of a pinned upload publish its file, and returns when the upload is no longer in the way. The writer hears of that
// in the answer to [Log.SendEarly], which it calls at least once a second.
func (l *Log) recall(ctx context.Context, r *metastore.Record) error {
	u := l.early.of(l.ctx, r.Seq)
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

// SealEarly takes the parts that a patch of size bytes names, and returns what its command says of them. It fails only if the patch has no
// other bytes.
func (l *Log) SealEarly(req *clusterpb.EarlyUpload, size int64) (metastore.EarlyParts, error) {
	sealed := metastore.EarlyParts{Seq: req.GetId(), Written: req.GetWrittenMs()}
	if req.GetThrough() {
		var err error
		sealed.Receipt, err = l.joinEarly(req, size)
		return sealed, err
	}
	_, u, err := l.openEarly(req)
	if err != nil {
		return metastore.EarlyParts{}, nil
	}
	l.early.mu.Lock()
	defer l.early.mu.Unlock()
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

// joinEarly returns the receipt of an upload that has all of its file. A repeated patch may have attached it already.
func (l *Log) joinEarly(req *clusterpb.EarlyUpload, size int64) (receipt string, err error) {
	r, _ := l.Store.Record(req.GetId())
	if r == nil || r.Early != req.GetNumber() {
		return noReceipt, nil
	}
	l.early.noteWriter(l.early.of(l.ctx, r.Seq))
	var receipts []string
	for _, p := range req.GetParts() {
		receipts = append(receipts, p.GetReceipt())
	}
	err = l.useBucket(l.mountOf(r.Mount), func(_ store, bucket uploads.Bucket) (err error) {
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
	u := t.early.of(t.Log.ctx, r.Seq)
	t.early.mu.Lock()
	sealed := u.sealed != nil
	t.early.mu.Unlock()
	n, _, err := t.Store.Get(k.File)
	if sealed && u.ctx.Err() == nil && r.Mount == k.Mount && r.Name == k.Name && k.From == "" && (r.KeepsName || err != nil || r.Describes(&n)) {
		return r
	}
	t.giveUpEarly(r.Seq)
	return nil
}
