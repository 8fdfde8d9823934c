package writeback

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

const (
	silenceLimit = 10 * time.Second // without a word of it, a worker is taken not to work on an order
	cancelLimit  = 5 * time.Second
)

// Senders has workers send the bytes of files to the stores. It chooses the worker, and owns the orders that are not answered yet.
type Senders struct {
	*stores
	mu struct {
		sync.Mutex
		orders map[uint64]*order // by ticket
	}
	written, live snapshot // of [Workers.FilesBeingWritten] and [Workers.Live]
}

func newSenders(ss *stores) *Senders {
	s := &Senders{stores: ss}
	s.mu.orders = map[uint64]*order{}
	return s
}

// snapshot is a map that all waiting orders share, because it is built under the lock of the workers. Nobody changes it.
type snapshot struct {
	mu    sync.Mutex
	taken time.Time
	ids   map[int64]bool
}

// get returns the map, which take builds anew if it has reached an age.
func (s *snapshot) get(maxAge time.Duration, take func() map[int64]bool) map[int64]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.taken) >= maxAge {
		s.ids, s.taken = take(), now
	}
	return s.ids
}

type order struct {
	worker, file int64
	answer       chan *clusterpb.PersistedRequest

	needless func() bool  // reports whether it should be stopped; nil: never
	confirm  func() error // allows the request that makes the file visible; nil: it has none
	state    atomic.Int32
}

// The states of an order. It leaves the first only once, so a withdrawn one has changed nothing.
const (
	ordered = iota
	confirmed
	withdrawn
)

// delegate gives a worker an order, and returns its answer.
func (s *Senders) delegate(ctx context.Context, o *order, body *clusterpb.UploadOrder) (*clusterpb.PersistedRequest, error) {
	o.answer = make(chan *clusterpb.PersistedRequest, 1)
	ticket := s.add(o)
	defer s.remove(ticket)
	body.Ticket = ticket
	if !s.Workers.OrderOn(o.worker, &clusterpb.WorkerOrders{Uploads: []*clusterpb.UploadOrder{body}}) {
		return nil, judged{errorf("", syscall.EIO, "the worker takes no orders"), later}
	}
	answer, err := s.awaitAnswer(ctx, o)
	if err != nil {
		s.Workers.OrderOn(o.worker, &clusterpb.WorkerOrders{StopUploads: []uint64{ticket}})
	}
	return answer, err
}

func (s *Senders) awaitAnswer(ctx context.Context, o *order) (*clusterpb.PersistedRequest, error) {
	look := time.NewTicker(s.Every)
	defer look.Stop()
	for heard := time.Now(); ; {
		select {
		case answer := <-o.answer:
			return answer, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-look.C:
		}
		if o.needless != nil && o.needless() && o.state.CompareAndSwap(ordered, withdrawn) {
			return nil, errSuperseded()
		}
		maxAge := s.Every / 2 // so that a snapshot is younger than the order, and knows its worker
		if time.Since(heard) > silenceLimit/10 && s.written.get(maxAge, s.Workers.FilesBeingWritten)[o.file] {
			heard = time.Now()
		}
		lives := s.live.get(maxAge, s.Workers.Live)[o.worker]
		if !lives || time.Since(heard) > silenceLimit {
			return nil, judged{errorf("", syscall.EIO, "the worker that was to send the file is gone"), later}
		}
	}
}

// ConfirmPut returns nil if the worker with a ticket may make its request now.
func (s *Senders) ConfirmPut(ticket uint64) error {
	s.mu.Lock()
	o := s.mu.orders[ticket]
	s.mu.Unlock()
	if o == nil || o.confirm == nil || !o.state.CompareAndSwap(ordered, confirmed) && o.state.Load() == withdrawn {
		return errorf("", syscall.ESTALE, "the leader no longer wants the request")
	}
	return o.confirm()
}

// add gives an order a ticket, which no order of another leader has.
func (s *Senders) add(o *order) (ticket uint64) {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	ticket = binary.BigEndian.Uint64(b[:]) | 1
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.orders[ticket] = o
	return ticket
}

func (s *Senders) remove(ticket uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.orders, ticket)
}

// deliver hands an answer to its order, if that still waits.
func (s *Senders) deliver(answer *clusterpb.PersistedRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.orders[answer.GetTicket()]
	if o == nil || o.file != answer.GetFileId() {
		return
	}
	select {
	case o.answer <- answer:
	default: // it was told twice
	}
}

// chooseSender is chooseHolder for a put, whose bytes may be lost.
func (s *Senders) chooseSender(r *metastore.Record) (worker int64, err error) {
	if s.stillLost(r) {
		return 0, judged{errorf(s.pathOf(r), syscall.EIO, "%s", r.Reason), lost}
	}
	if s.Workers.AnyLive() && s.onlyDamaged(r) {
		return 0, s.errDamaged(r)
	}
	if s.Leader.PutLost(r) {
		return 0, judged{errorf(s.pathOf(r), syscall.EIO, "no worker has all bytes of %s any more: its copies in the cache are damaged or gone", s.pathOf(r)), lost}
	}
	return s.chooseHolder(r)
}

// onlyDamaged reports whether this master's content of a put is damaged, and no worker has told of a copy of the file.
func (s *Senders) onlyDamaged(r *metastore.Record) bool {
	return s.Store.ContentDamaged(r.File) && (r.Patched != 0 || len(s.Workers.CachedBytes(r.File)) == 0)
}

func (s *Senders) errDamaged(r *metastore.Record) error {
	return judged{errorf(s.pathOf(r), syscall.EIO, "the bytes of %s are damaged in the master's metastore; check its disk", s.pathOf(r)), lost}
}

// chooseHolder chooses the worker that holds most of a file.
func (s *Senders) chooseHolder(r *metastore.Record) (worker int64, err error) {
	live, held, busy := s.Workers.Live(), s.Workers.CachedBytes(r.File), map[int64]int{}
	for _, part := range s.Store.Parts(r.File) {
		for id, bytes := range s.Workers.CachedBytes(part.ID) {
			held[id] += bytes
		}
	}
	if len(live) == 0 {
		return 0, judged{errorf(s.pathOf(r), syscall.EIO, "no worker is running"), later}
	}
	s.mu.Lock()
	for _, o := range s.mu.orders {
		busy[o.worker]++
	}
	s.mu.Unlock()
	worker = slices.MinFunc(slices.Collect(maps.Keys(live)), func(a, b int64) int {
		return cmp.Or(cmp.Compare(held[b], held[a]), cmp.Compare(busy[a], busy[b]), cmp.Compare(a, b))
	})
	return worker, nil
}

// stillLost reports whether a put of a backup is parked for its bytes, and no worker has told of them since. Unlike [Leader.PutLost] it
// does not give workers time to report to a new leader.
func (s *Senders) stillLost(r *metastore.Record) bool {
	if !r.Restored || r.Park != metastore.BytesLost {
		return false
	}
	unheld := func(id int64) bool { return len(s.Workers.CachedBytes(id)) == 0 }
	if r.Patched == 0 {
		return unheld(r.File)
	}
	return slices.ContainsFunc(s.Store.Parts(r.File), func(p metastore.Part) bool { return !p.Stored && unheld(p.ID) })
}

// send has a worker fill the upload of a task.
func (t *try) send(k *task, worker int64) (*clusterpb.PersistedRequest, error) {
	answer, err := t.sendOrder(k, worker, func(o *clusterpb.UploadOrder) {
		o.Source.Upload, o.Parts, o.Cache = k.upload, k.parts, t.keepsWhole(k)
	})
	if err == nil && answer.GetLength() != k.Length {
		err = errShort(t.pathOf(k.Record), answer.GetLength(), k.Length)
	}
	return answer, err
}

// sendOrder has a worker do with the file of a task what set says.
func (t *try) sendOrder(k *task, worker int64, set func(*clusterpb.UploadOrder)) (*clusterpb.PersistedRequest, error) {
	body, err := t.Leader.UploadOrder(t.mount, k.Record)
	if err != nil {
		return nil, err
	}
	body.Awaited = t.urgent(k)
	o := &order{worker: worker, file: k.File, needless: func() bool { return t.needless(k) }}
	if set(body); body.Put != nil {
		o.confirm = func() error { return t.confirm() }
	}
	answer, err := t.log.Senders.delegate(t.ctx, o, body)
	if !o.state.CompareAndSwap(ordered, withdrawn) && o.state.Load() == confirmed {
		k.asked, k.askedAt = true, time.Now()
	}
	if err != nil {
		return nil, err
	}
	return answer, t.failureIn(k, answer)
}

func (t *try) failureIn(k *task, answer *clusterpb.PersistedRequest) error {
	if answer.GetFailure() == "" {
		return nil
	}
	at := t.pathOf(k.Record)
	if k.Patched != 0 && syscall.Errno(answer.GetErrno()) == syscall.ESTALE {
		return judged{errorf(at, syscall.EIO, "%s was changed in part, and the under file system has lost the rest: %s", at, answer.GetFailure()), lost}
	}
	return failureOf(at, answer)
}

// mostRecached is the length of the longest version that a worker copies within the cache when it is stored.
const mostRecached = 1 << 30

// worthCaching reports whether a patched version should stay in the cache. Its parts are freed when it is stored, so the writer's next
// version would depend on the object alone, which a consumer may take. The copy can be evicted, fetches nothing, and delays no caller.
func (t *try) worthCaching(k *task) bool {
	if _, written := t.writerOf(k.Patched); k.Patched == 0 || !written || t.urgent(k) || k.Length > mostRecached || t.log.Senders.needsObject(k.Record) {
		return false
	}
	var filled int64
	for _, part := range t.Store.Parts(k.File) {
		filled += part.Length
	}
	return k.Length <= filled+t.Store.ContentBytes() // or it has holes, which take no room so far
}

// keepsWhole reports whether the worker that stores a patched version is to cache all of it.
func (t *try) keepsWhole(k *task) bool {
	return k.Patched != 0 && (k.Length <= metastore.OwnBytes || t.worthCaching(k))
}

// urgent reports whether a caller waits for a task.
func (t *try) urgent(k *task) bool {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	return t.log.mu.entry(k.Record).urgent
}

// buildsOnStored reports whether a put takes bytes from a file in the store, cached or not.
func (s *Senders) buildsOnStored(r *metastore.Record) bool {
	return slices.ContainsFunc(s.Store.Parts(r.File), func(part metastore.Part) bool { return part.Stored })
}

// needsObject reports whether a put takes bytes from the object that it replaces, and the cache lacks some of those.
func (s *Senders) needsObject(r *metastore.Record) bool {
	return slices.ContainsFunc(s.Store.Parts(r.File), func(part metastore.Part) bool {
		var cached int64
		for _, bytes := range s.Workers.CachedBytes(part.ID) {
			cached += bytes
		}
		return part.Stored && cached < part.Length
	})
}

// failureOf is the error that a worker reports. Only a refusal says something about the store: what looks like a conflict is about
// the worker's reading.
func failureOf(path string, answer *clusterpb.PersistedRequest) error {
	err := errorf(path, cmp.Or(syscall.Errno(answer.GetErrno()), syscall.EIO), "%s", answer.GetFailure())
	if judge(&metastore.Record{}, err) == refused {
		return err
	}
	return judged{err, passing}
}

// needless reports whether the put of a task should stop, because its file has been removed or replaced. It gives way to a newer version
// only once, or a file that is rewritten faster than it is sent would never arrive.
func (t *try) needless(k *task) bool {
	if k.unsure || k.Multipart != 0 || !k.Claimed() {
		return false
	}
	later := t.Store.SupersededBy(k.Record)
	return later != nil && (later.Kind != metastore.Put || !k.yielded)
}

func errSuperseded() error {
	return judged{errorf("", syscall.EAGAIN, "the file has been removed or replaced"), superseded}
}

// Sent hears what came of an order to a worker, or of a file that a client wrote through it.
func (s *Senders) Sent(ctx context.Context, answer *clusterpb.PersistedRequest) error {
	if answer.GetTicket() == 0 && answer.GetReceipt() != "" {
		_, err := s.Leader.ProposeReserved(ctx, metastore.BeginUpload{
			Header: s.Leader.Header(), File: answer.GetFileId(), Upload: answer.GetUpload(), Receipt: answer.GetReceipt(), Length: answer.GetLength(),
		})
		return err
	}
	s.deliver(answer)
	return nil
}
