package events

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sleep"
	"goosefs/ufs"
)

const (
	receiversEach = 4
	mountsEvery   = time.Second // between two looks at the mounts
	leastPause    = time.Second // after a failure
	mostPause     = 30 * time.Second
	emptyEvery    = 250 * time.Millisecond // bounds the requests to a queue that answers at once without a message
)

// Queues receives the notifications from the queues that mounts name.
type Queues struct {
	Mounts func() []metastore.Mount
	// Source returns what the source of a mount is opened with.
	Source func(metastore.Mount) (uri string, options map[string]string)
	// Open returns nil if the options name no queue.
	Open func(uri string, options map[string]string) (ufs.EventQueue, error)
	Take func([]Key) error
	Log  *slog.Logger
}

// subscription is the receivers of one mount.
type subscription struct {
	options map[string]string
	stop    context.CancelFunc
}

// Run receives until ctx ends. It follows changes of the mounts and their options.
func (q Queues) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	current := map[int64]subscription{}
	for going := true; going; going = sleep.For(ctx, mountsEvery) {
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
			running.Go(func() { q.subscribe(own, uri, options, q.Log.With("mount", m.Path)) })
		}
		for _, s := range former {
			s.stop()
		}
	}
}

func (q Queues) subscribe(ctx context.Context, uri string, options map[string]string, log *slog.Logger) {
	queue, err := q.Open(uri, options)
	for ; err != nil; queue, err = q.Open(uri, options) {
		log.Warn("cannot open the queue of bucket events", "err", err)
		if !sleep.For(ctx, mostPause) {
			return
		}
	}
	if queue == nil {
		return
	}
	defer queue.Close()
	var receivers sync.WaitGroup
	defer receivers.Wait()
	for range receiversEach {
		receivers.Go(func() { q.keepReceiving(ctx, queue, log) })
	}
}

func (q Queues) keepReceiving(ctx context.Context, queue ufs.EventQueue, log *slog.Logger) {
	for wait := leastPause; ctx.Err() == nil; {
		began := time.Now()
		n, err := q.receive(ctx, queue, log)
		if err != nil && ctx.Err() == nil {
			log.Warn("cannot receive bucket events", "err", err)
			sleep.For(ctx, wait)
			wait = min(2*wait, mostPause)
			continue
		}
		if wait = leastPause; n == 0 {
			sleep.For(ctx, emptyEvery-time.Since(began))
		}
	}
}

// receive takes one batch, and returns its size. A message that is no notification may be another program's, so it stays in the queue.
func (q Queues) receive(ctx context.Context, queue ufs.EventQueue, log *slog.Logger) (int, error) {
	messages, err := queue.Receive(ctx)
	if err != nil {
		return 0, err
	}
	var taken []ufs.EventMessage
	for _, m := range messages {
		keys, err := Parse([]byte(m.Body))
		if err != nil {
			log.Warn("leaving a message in the queue of bucket events", "err", err)
			continue
		}
		if err := q.Take(keys); err != nil { // the queue delivers all of them again
			return 0, err
		}
		taken = append(taken, m)
	}
	if len(taken) == 0 {
		return 0, nil
	}
	return len(taken), queue.Delete(ctx, taken)
}
