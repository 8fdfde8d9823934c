package metasync

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"
	"goosefs/ufs"
)

const (
	receiversEach = 4
	applyWithin   = 10 * time.Second // or the queue delivers the message again
	mountsEvery   = time.Second      // between two looks at the mounts
	leastPause    = time.Second      // after a failure
	mostPause     = 30 * time.Second
	emptyEvery    = 250 * time.Millisecond // bounds the requests to a queue that answers at once without a message
)

// EventQueues receives the notifications from the queues that mounts name.
type EventQueues struct {
	Mounts func() []metastore.Mount
	// Source returns what the source of a mount is opened with.
	Source func(metastore.Mount) (uri string, options map[string]string)
	// Open returns nil if the options name no queue.
	Open func(uri string, options map[string]string) (ufs.EventQueue, error)
	// Apply returns nil once the namespace has the present state of the keys.
	Apply    func(context.Context, []EventKey) error
	Failures *EventFailures
	Log      *slog.Logger
}

// subscription is the receivers of one mount.
type subscription struct {
	options map[string]string
	stop    context.CancelFunc
}

// Run receives until ctx ends. It follows changes of the mounts and their options.
func (q EventQueues) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	current := map[int64]subscription{}
	for going := true; going; going = retry.For(ctx, mountsEvery) {
		former := current
		current = make(map[int64]subscription, len(former))
		for _, m := range q.Mounts() {
			uri, options := q.Source(m)
			if s, has := former[m.ID]; has && maps.Equal(s.options, options) {
				current[m.ID] = s
				delete(former, m.ID)
				continue
			}
			own, stop := context.WithCancel(ctx)
			current[m.ID] = subscription{options, stop}
			running.Go(func() { q.subscribe(own, m.Path, uri, options) })
		}
		for _, s := range former {
			s.stop()
		}
	}
}

func (q EventQueues) subscribe(ctx context.Context, mount, uri string, options map[string]string) {
	log, state := q.Log.With("mount", mount), q.Failures.add(mount)
	defer q.Failures.queues.Delete(state)
	queue, err := q.Open(uri, options)
	for ; err != nil; queue, err = q.Open(uri, options) {
		log.Warn("cannot open the queue of bucket events", "err", err)
		state.receive.Store(new(err))
		if !retry.For(ctx, mostPause) {
			return
		}
	}
	state.receive.Store(nil)
	if queue == nil {
		return
	}
	defer queue.Close()
	var receivers sync.WaitGroup
	defer receivers.Wait()
	for range receiversEach {
		receivers.Go(func() { q.keepReceiving(ctx, queue, state, log) })
	}
}

func (q EventQueues) keepReceiving(ctx context.Context, queue ufs.EventQueue, state *queueState, log *slog.Logger) {
	for wait := leastPause; ctx.Err() == nil; {
		began := time.Now()
		n, err := q.receive(ctx, queue, state, log)
		if err != nil && ctx.Err() == nil {
			log.Warn("cannot receive bucket events", "err", err)
			retry.For(ctx, wait)
			wait = min(2*wait, mostPause)
			continue
		}
		if wait = leastPause; n == 0 {
			retry.For(ctx, emptyEvery-time.Since(began))
		}
	}
}

// receive takes one batch, deletes the messages that have been applied, and returns their number. A message that is no notification
// may be another program's, so it stays in the queue.
func (q EventQueues) receive(ctx context.Context, queue ufs.EventQueue, state *queueState, log *slog.Logger) (int, error) {
	messages, err := queue.Receive(ctx)
	if state.receive.Store(new(err)); err != nil {
		return 0, err
	}
	applying, cancel := context.WithTimeout(ctx, applyWithin)
	defer cancel()
	var looks sync.WaitGroup
	applied := make([]bool, len(messages))
	for i, m := range messages {
		keys, err := ParseEvents([]byte(m.Body))
		if err != nil {
			log.Warn("leaving a message in the queue of bucket events", "err", err)
			continue
		}
		looks.Go(func() { applied[i] = q.Apply(applying, keys) == nil })
	}
	looks.Wait()
	var done []ufs.EventMessage
	for i, m := range messages {
		if applied[i] {
			done = append(done, m)
		}
	}
	if len(done) == 0 {
		return 0, nil
	}
	err = queue.Delete(ctx, done)
	state.delete.Store(&err)
	return len(done), err
}

// EventFailures records which queues fail. The zero value is ready.
type EventFailures struct {
	queues sync.Map // from *queueState to the path of its mount
}

// queueState has the results of the last calls to a queue.
type queueState struct{ receive, delete atomic.Pointer[error] }

func (f *EventFailures) add(mount string) *queueState {
	state := &queueState{}
	f.queues.Store(state, mount)
	return state
}

// ByMount returns the errors of the failing queues, by the paths of their mounts.
func (f *EventFailures) ByMount() map[string]error {
	failing := map[string]error{}
	for key, mount := range f.queues.Range {
		state := key.(*queueState)
		for _, err := range []*error{state.delete.Load(), state.receive.Load()} {
			if err != nil && *err != nil {
				failing[mount.(string)] = *err
			}
		}
	}
	return failing
}
