package raftlog

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// proposal is one command on its way.
type proposal struct {
	number uint64
	entry  []byte
	done   chan outcome // one place: whoever takes the proposal out of waiting answers, once
}

type outcome struct {
	result any
	err    error
}

// Propose appends a command and returns what Apply returned for it on this member. The errors are described
// with them; with ErrUnknown or an error of ctx the command may have happened, or may happen later. The
// log keeps cmd: it must not be changed afterwards. nil and empty commands are commands too.
func (l *Log) Propose(ctx context.Context, cmd []byte) (any, error) {
	if l.Full() {
		return nil, ErrFull
	}
	return l.ProposeReserved(ctx, cmd)
}

// Full says whether this member's disk is full, so that Propose takes nothing.
func (l *Log) Full() bool { return l.full.Load() }

// ProposeReserved is Propose for a command that tells of something that has happened already: it may use the space that
// a full member keeps in reserve.
func (l *Log) ProposeReserved(ctx context.Context, cmd []byte) (any, error) {
	return l.propose(ctx, entryVersion, cmd)
}

// ProposeBarrier is ProposeReserved for a command behind which the first releases cannot follow. It makes them stop there, and
// say that a newer version is needed.
func (l *Log) ProposeBarrier(ctx context.Context, cmd []byte) (any, error) {
	return l.propose(ctx, barrierVersion, cmd)
}

func (l *Log) propose(ctx context.Context, version byte, cmd []byte) (any, error) {
	if len(cmd) > l.cfg.MaxCommandBytes {
		return nil, ErrTooLarge
	}
	began := time.Now()
	p := l.waiting.add(version, cmd)
	defer l.waiting.remove(p.number)
	if err := l.handOver(ctx, p); err != nil {
		return nil, err
	}
	select {
	case o := <-p.done:
		if o.err == nil {
			l.latencies.commit.Observe(time.Since(began))
		}
		return o.result, o.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// handOver gives a proposal to the raft goroutine, or lets it go along with another one if its context allows that.
func (l *Log) handOver(ctx context.Context, p *proposal) error {
	if l.riders.Wait(ctx, p) {
		return nil
	}
	select {
	case l.proposed <- p:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.stop:
		return ErrClosed
	}
}

// An entry is a version byte, the life of the process that proposed it, its number in that life, and the
// command. By these the proposer knows its own entries again, whatever term or index they got.
const (
	entryVersion   = 1
	barrierVersion = 2 // the same, but the first releases do not know it: see ProposeBarrier
	entryHeader    = 1 + 8 + 8
)

// waiting holds the proposals that are not answered.
type waiting struct {
	life uint64 // random: entries of an earlier life are not ours
	mu   struct {
		sync.Mutex
		last      uint64
		proposals map[uint64]*proposal
	}
}

func newWaiting() *waiting {
	w := &waiting{life: rand.Uint64()}
	w.mu.proposals = make(map[uint64]*proposal)
	return w
}

// add numbers a command. It waits for nothing until accepted.
func (w *waiting) add(version byte, cmd []byte) *proposal {
	p := &proposal{done: make(chan outcome, 1), entry: make([]byte, 0, entryHeader+len(cmd))}
	w.mu.Lock()
	w.mu.last++
	p.number = w.mu.last
	w.mu.Unlock()
	p.entry = append(p.entry, version)
	p.entry = binary.BigEndian.AppendUint64(p.entry, w.life)
	p.entry = binary.BigEndian.AppendUint64(p.entry, p.number)
	p.entry = append(p.entry, cmd...)
	return p
}

// accept makes p wait for its entry to be applied.
func (w *waiting) accept(p *proposal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.proposals[p.number] = p
}

func (w *waiting) remove(number uint64) *proposal {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.mu.proposals[number]
	delete(w.mu.proposals, number)
	return p
}

// answer gives the result of an applied entry to its proposer, if that is here and still waits.
func (w *waiting) answer(life, number uint64, result any) {
	if life != w.life {
		return
	}
	if p := w.remove(number); p != nil {
		p.done <- outcome{result: result}
	}
}

// abandon answers everybody who waits with err.
func (w *waiting) abandon(err error) {
	w.mu.Lock()
	proposals := w.mu.proposals
	w.mu.proposals = make(map[uint64]*proposal)
	w.mu.Unlock()
	for _, p := range proposals {
		p.done <- outcome{err: err}
	}
}

// decodeEntry splits the data of an entry. ok is false for an entry of another version.
func decodeEntry(data []byte) (life, number uint64, cmd []byte, ok bool) {
	if len(data) < entryHeader || data[0] < entryVersion || data[0] > barrierVersion {
		return 0, 0, nil, false
	}
	return binary.BigEndian.Uint64(data[1:]), binary.BigEndian.Uint64(data[9:]), data[entryHeader:], true
}

// propose gives raft the proposals in parts: one message to each follower, one write. raft takes a part or
// nothing of it.
func (r *replica) propose(batch []*proposal) {
	r.observe()
	if r.leads == 0 {
		for _, p := range batch {
			p.done <- outcome{err: ErrNotLeader}
		}
		return
	}
	for _, p := range batch {
		r.log.waiting.accept(p)
	}
	for len(batch) > 0 {
		part := batch[:partLength(batch)]
		batch = batch[len(part):]
		entries := make([]*raftpb.Entry, len(part))
		for i, p := range part {
			entries[i] = &raftpb.Entry{Data: p.entry}
		}
		err := r.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(r.log.cfg.ID), Entries: entries})
		if err == nil {
			continue
		}
		if errors.Is(err, raft.ErrProposalDropped) { // too much is uncommitted, or leadership is handed over
			err = ErrBusy
		}
		for _, p := range part {
			if r.log.waiting.remove(p.number) != nil {
				p.done <- outcome{err: err}
			}
		}
	}
}

// partLength is how many proposals fit into one message; at least one.
func partLength(batch []*proposal) int {
	bytes := 0
	for i, p := range batch {
		if bytes += len(p.entry); bytes > maxMessageBytes && i > 0 {
			return i
		}
	}
	return len(batch)
}

// allowance is how long background work may wait for a [PiggybackQueue].
type allowance struct {
	wait  time.Duration
	hurry <-chan struct{}
}

type allowanceKey struct{}

// AllowPiggyback returns the context of background work that may wait so long, or until hurry delivers.
func AllowPiggyback(ctx context.Context, wait time.Duration, hurry <-chan struct{}) context.Context {
	return context.WithValue(ctx, allowanceKey{}, allowance{wait, hurry})
}

// PiggybackQueue lets background work share a write with the next foreground work, so that it causes no sync of its own. It holds the
// items that wait. The zero value is empty.
//
// An item waits only if foreground work has come within its allowance, because then more is likely to follow.
type PiggybackQueue[T any] struct {
	mu         sync.Mutex
	foreground time.Time // when that last came
	waiting    []*rider[T]
}

type rider[T any] struct {
	item  T
	taken chan struct{}
}

// Wait is called before each item is sent. It reports whether [PiggybackQueue.Take] has taken the item instead.
func (q *PiggybackQueue[T]) Wait(ctx context.Context, item T) (taken bool) {
	allowed, background := ctx.Value(allowanceKey{}).(allowance)
	r := q.join(item, background, allowed.wait)
	if r == nil {
		return false
	}
	timer := time.NewTimer(allowed.wait)
	defer timer.Stop()
	select {
	case <-r.taken:
	case <-timer.C:
	case <-allowed.hurry:
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.waiting, r)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return i < 0
}

// join returns nil if the item is not to wait.
func (q *PiggybackQueue[T]) join(item T, background bool, wait time.Duration) *rider[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !background {
		q.foreground = time.Now()
	}
	if !background || time.Since(q.foreground) > wait {
		return nil
	}
	r := &rider[T]{item, make(chan struct{})}
	q.waiting = append(q.waiting, r)
	return r
}

// Take returns the items that wait, for a write that is about to be made.
func (q *PiggybackQueue[T]) Take() (items []T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.waiting {
		items = append(items, r.item)
		close(r.taken)
	}
	q.waiting = nil
	return items
}
