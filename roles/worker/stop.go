package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/ufs"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// How long a worker that was told to stop lets reads and writes go on. A client that does nothing would hold it forever. A read
// goes on at another worker, a write fails.
const (
	readsDrainFor  = 5 * time.Second
	writesDrainFor = 30 * time.Second
)

// Drain takes no further reads and writes, and returns when those that are served have ended, or after some time. Clients that are
// turned away ask another worker, or this one again when it is back. One that has left the cluster empties its cache.
func (w *Worker) Drain() {
	reads, writes := w.activeReads.refuse(), w.activeWrites.refuse()
	awaitIdle(w.ctx, reads, readsDrainFor)
	if !w.writesAwaited.Load() {
		awaitIdle(w.ctx, writes, writesDrainFor)
	}
	w.emptyIfLeft()
}

func awaitIdle(ctx context.Context, idle <-chan struct{}, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case <-idle:
	case <-ctx.Done():
	}
}

// activeStreams counts the calls of one kind that are served.
type activeStreams struct {
	mu      sync.Mutex
	n       int
	refuses chan struct{} // not nil: no more calls are taken; closed when none is left
}

// refuse takes no more calls. The channel is closed when none is left.
func (a *activeStreams) refuse() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refuses == nil {
		a.refuses = make(chan struct{})
		if a.n == 0 {
			close(a.refuses)
		}
	}
	return a.refuses
}

// accept takes calls again.
func (a *activeStreams) accept() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refuses = nil
}

func (a *activeStreams) begin() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refuses != nil {
		return false
	}
	a.n++
	return true
}

func (a *activeStreams) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.n--; a.n == 0 && a.refuses != nil {
		close(a.refuses)
	}
}

// countStreams is an interceptor of the worker's server.
func (w *Worker) countStreams(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	var active *activeStreams
	switch info.FullMethod {
	case pb.BlockWorker_ReadBlock_FullMethodName:
		active = &w.activeReads
	case pb.BlockWorker_WriteBlock_FullMethodName:
		active = &w.activeWrites
	default:
		return handler(srv, stream)
	}
	if !active.begin() {
		return status.Error(codes.Unavailable, "the worker is stopping")
	}
	defer active.end()
	began := time.Now()
	err := handler(srv, stream)
	if active == &w.activeReads {
		w.counts.reads.Add(1)
		w.counts.readTime.Add(int64(time.Since(began)))
	}
	if err != nil && stream.Context().Err() == nil {
		w.counts.failed.Add(1)
	}
	return err
}

// A worker that is told to stop may never come back: its host is switched off, or its pod goes to another node. So it first leaves as
// one that is decommissioned does, and has the masters store what no other worker takes.

const (
	handOverPause = 100 * time.Millisecond // between two looks at what is left
	flushRound    = 3 * time.Second        // how long one look waits for the masters
	// publishWithin is how long after its last block a client may take to complete a file. Only then is the file pending.
	publishWithin = 2 * time.Second
	// mastersBackWithin bounds the wait for masters: when a whole cluster ends, they do not come back.
	mastersBackWithin = time.Minute
)

// HandOver takes no further writes, and returns nil when other workers or the under file systems have all that only this worker had.
// It serves reads meanwhile, and tells progress what it waits for, about once a second. It gives up when ctx ends, when what is left is
// not to be persisted, or when nothing has moved for as long as patience because changes are stuck or no master answers. The rest stays in
// the cache. [Worker.Drain] follows it.
func (w *Worker) HandOver(ctx context.Context, patience time.Duration, progress func(waitsFor string)) error {
	written := w.leaveToStop()
	awaitIdle(ctx, written, writesDrainFor)
	w.writesAwaited.Store(true)
	kept := len(w.keptBlocks())
	if kept == 0 {
		return nil
	}
	asked := w.watchBacklog(ctx)
	defer asked.stop()
	var wait stopWait
	var told time.Time
	for ; ; ufs.Sleep(ctx, handOverPause) {
		how := w.leaving.departure()
		if how.GetDone() {
			return nil
		}
		now := stopState{at: time.Now(), blocks: cmp.Or(int(how.GetBlocks()), kept), refusal: how.GetProblem(), uploading: w.uploads.any()}
		now.backlog, now.masters = asked.last()
		err := wait.next(now, patience)
		if ctx.Err() != nil {
			err = errors.New("the time is over")
		}
		if err != nil && len(w.keptBlocks()) == 0 { // they were stored since the last look
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", now, err)
		}
		if now.at.Sub(told) >= time.Second {
			told = now.at
			progress(now.String())
		}
	}
}

// stopState is how far a worker is that has to stop.
type stopState struct {
	at        time.Time
	blocks    int    // that only it has
	refusal   string // why other workers do not take them; empty: they have not refused
	uploading bool
	backlog   *client.MountBacklog // of the cluster; nil: not known
	masters   error                // why it is not known, unless the first answer is to come
}

func (s stopState) String() string {
	text := fmt.Sprintf("only this worker has %d block(s)", s.blocks)
	if s.refusal != "" {
		text += "; " + s.refusal
	}
	if b := s.backlog; b != nil && b.Changes > 0 {
		text += fmt.Sprintf("; %d change(s) with %.1f MiB are pending", b.Changes, float64(b.Bytes)/(1<<20))
		if b.Reason != "" {
			text += "; " + b.Reason
		}
	}
	return text
}

// stopWait decides whether waiting is of any use.
type stopWait struct {
	blocks int
	cause  error     // why nothing moves; nil: something does
	since  time.Time // when that began
}

var (
	errNotPending = errors.New("they are of files that are not to be persisted; see goosefs fs persist")
	errStuck      = errors.New("the changes are stuck; see goosefs fsadmin report ufs")
	errNoMaster   = errors.New("no master answers")
)

// next says why to give up, or is nil.
func (w *stopWait) next(s stopState, patience time.Duration) error {
	var cause error
	switch b := s.backlog; {
	case s.masters != nil:
		cause, patience = errNoMaster, min(patience, mastersBackWithin)
	case b == nil || s.refusal == "": // other workers may be copying
	case b.Changes == 0: // masters without the write-back log tell no bytes
		cause, patience = errNotPending, publishWithin
	case b.Failing > 0, !s.uploading && (b.Parked > 0 || b.Stopped):
		cause = errStuck
	}
	if cause != w.cause || s.blocks < w.blocks {
		w.cause, w.since = cause, s.at
	}
	if w.blocks = s.blocks; s.at.Sub(w.since) < patience {
		return nil
	}
	return cause
}

// backlogWatch has the masters start the pending changes, and keeps their last answer.
type backlogWatch struct {
	answers chan backlogAnswer
	latest  backlogAnswer
	stop    context.CancelFunc
}

type backlogAnswer struct {
	total *client.MountBacklog
	err   error
}

func (w *Worker) watchBacklog(ctx context.Context) *backlogWatch {
	ctx, stop := context.WithCancel(ctx)
	b := &backlogWatch{answers: make(chan backlogAnswer), stop: stop}
	tell := func(a backlogAnswer) {
		select {
		case b.answers <- a:
		case <-ctx.Done():
		}
	}
	w.wg.Go(func() {
		for ; ctx.Err() == nil; ufs.Sleep(ctx, leavingPause) {
			round, end := context.WithCancel(ctx)
			silence := time.AfterFunc(flushRound, end)
			err := w.masters.Flush(round, "/", func(left client.Backlog) {
				silence.Stop()
				tell(backlogAnswer{total: new(left.Total())})
				silence.Reset(flushRound)
			})
			silence.Stop()
			end()
			if _, stuck := errors.AsType[*client.StuckError](err); err == nil {
				tell(backlogAnswer{total: &client.MountBacklog{}})
			} else if !stuck {
				tell(backlogAnswer{err: errors.New(wire.Reason(err))})
			}
		}
	})
	return b
}

func (b *backlogWatch) last() (*client.MountBacklog, error) {
	select {
	case b.latest = <-b.answers:
	default:
	}
	return b.latest.total, b.latest.err
}
