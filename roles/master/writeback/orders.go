package writeback

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
)

const (
	silenceLimit = 10 * time.Second // without a word of it, a worker is taken not to work on an order
	cancelLimit  = 5 * time.Second
)

// senders are the orders that workers have not answered yet.
type senders struct {
	mu struct {
		sync.Mutex
		orders map[uint64]*order // by ticket
	}
	written, live snapshot // of [Workers.FilesBeingWritten] and [Workers.Live]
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
func (l *Log) delegate(ctx context.Context, o *order, body *clusterpb.UploadOrder) (*clusterpb.PersistedRequest, error) {
	o.answer = make(chan *clusterpb.PersistedRequest, 1)
	ticket := l.senders.add(o)
	defer l.senders.remove(ticket)
	body.Ticket = ticket
	if !l.Workers.OrderOn(o.worker, &clusterpb.WorkerOrders{Uploads: []*clusterpb.UploadOrder{body}}) {
		return nil, judged{errorf("", syscall.EIO, "the worker takes no orders"), later}
	}
	answer, err := l.awaitAnswer(ctx, o)
	if err != nil {
		l.Workers.OrderOn(o.worker, &clusterpb.WorkerOrders{StopUploads: []uint64{ticket}})
	}
	return answer, err
}

func (l *Log) awaitAnswer(ctx context.Context, o *order) (*clusterpb.PersistedRequest, error) {
	look := time.NewTicker(l.Every)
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
		maxAge := l.Every / 2 // so that a snapshot is younger than the order, and knows its worker
		if time.Since(heard) > silenceLimit/10 && l.senders.written.get(maxAge, l.Workers.FilesBeingWritten)[o.file] {
			heard = time.Now()
		}
		lives := l.senders.live.get(maxAge, l.Workers.Live)[o.worker]
		if !lives || time.Since(heard) > silenceLimit {
			return nil, judged{errorf("", syscall.EIO, "the worker that was to send the file is gone"), later}
		}
	}
}

// ConfirmPut returns nil if the worker with a ticket may make its request now.
func (l *Log) ConfirmPut(ticket uint64) error {
	l.senders.mu.Lock()
	o := l.senders.mu.orders[ticket]
	l.senders.mu.Unlock()
	if o == nil || o.confirm == nil || !o.state.CompareAndSwap(ordered, confirmed) && o.state.Load() == withdrawn {
		return errorf("", syscall.ESTALE, "the leader no longer wants the request")
	}
	return o.confirm()
}

// add gives an order a ticket, which no order of another leader has.
func (s *senders) add(o *order) (ticket uint64) {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	ticket = binary.BigEndian.Uint64(b[:]) | 1
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.orders[ticket] = o
	return ticket
}

func (s *senders) remove(ticket uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.orders, ticket)
}

// deliver hands an answer to its order, if that still waits.
func (s *senders) deliver(answer *clusterpb.PersistedRequest) {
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
