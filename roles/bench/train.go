package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// firstEpochReaders is how many files the first epoch reads at once.
	firstEpochReaders = 64
	// maxAccelerators bounds the search: each reader may occupy a thread, and Go allows 10,000.
	maxAccelerators = 512
)

// trainer imitates a training job on a set of files.
//
// Each accelerator has readers of its own, as a PyTorch DataLoader has: they take turns, each reads a whole batch, and each is at most two
// batches ahead. A step begins when the previous one has ended and all accelerators have their batch. It only takes time. Utilization is
// compute time over total time, from the beginning of the first step. Epochs follow each other without a pause, so a small dataset can feed
// any number of steps.
type trainer struct {
	model    model
	files    int
	sampler  *sampler
	read     func(ctx context.Context, name string, buffer []byte) (int64, error)
	buffer   int // bytes of one read
	progress *progress
}

// trainEpoch is one pass over all files, without compute time.
type trainEpoch struct {
	Files   int     `json:"files"`
	Bytes   int64   `json:"bytes"`
	Seconds float64 `json:"seconds"`
}

// trainTrial is a run with a number of accelerators. The rates are those at which they took files.
type trainTrial struct {
	Accelerators   int     `json:"accelerators"`
	Steps          int     `json:"steps"` // fewer than asked for if it could no longer pass
	Utilization    float64 `json:"utilization"`
	FilesPerSecond float64 `json:"filesPerSecond"`
	BytesPerSecond float64 `json:"bytesPerSecond"`
	Passed         bool    `json:"passed"`
}

// firstEpoch reads each file once, as fast as it can. It fills the caches, so that all trials find them in the same state.
func (t *trainer) firstEpoch(ctx context.Context) (trainEpoch, error) {
	var taken, done, bytes atomic.Int64
	defer t.progress.watch("first epoch, files", &done, int64(t.files))()
	readers, ctx := errgroup.WithContext(ctx)
	began := time.Now()
	for range min(firstEpochReaders, t.files) {
		readers.Go(func() error {
			buffer := make([]byte, t.buffer)
			for taken.Add(1) <= int64(t.files) {
				n, err := t.read(ctx, t.sampler.next(), buffer)
				if err != nil {
					return err
				}
				bytes.Add(n)
				done.Add(1)
			}
			return nil
		})
	}
	err := readers.Wait()
	return trainEpoch{Files: t.files, Bytes: bytes.Load(), Seconds: time.Since(began).Seconds()}, err
}

// batch is what a reader has read for a step.
type batch struct {
	bytes int64
	ready time.Time
}

// trial runs steps on a number of accelerators. It ends early once they have waited too long to pass.
func (t *trainer) trial(ctx context.Context, accelerators, steps int) (trainTrial, error) {
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	// turns[r] are the r-th readers of all accelerators. They serve the steps r, r + readers, and so on.
	turns := make([][]chan batch, min(t.model.readers, steps))
	for r := range turns {
		for range accelerators {
			batches := make(chan batch, 1) // and one in the reader's hands
			turns[r] = append(turns[r], batches)
			readers.Go(func() {
				err := t.load(ctx, (steps-r+len(turns)-1)/len(turns), batches)
				if err != nil {
					stop(err)
				}
			})
		}
	}

	var done atomic.Int64
	defer t.progress.watch(fmt.Sprintf("trial with %d, steps", accelerators), &done, int64(steps))()
	allowed := time.Duration(float64(steps) * float64(t.model.compute) * (1/t.model.pass - 1))
	var (
		end    time.Time // of the last step. It is computed, so a late timer does not count as waiting
		waited time.Duration
		bytes  int64
		step   int
	)
	for ; step < steps && waited <= allowed; step++ {
		begin := end
		for _, batches := range turns[step%len(turns)] {
			select {
			case b := <-batches:
				bytes += b.bytes
				if b.ready.After(begin) {
					begin = b.ready
				}
			case <-ctx.Done():
				return trainTrial{}, context.Cause(ctx)
			}
		}
		if step > 0 {
			waited += begin.Sub(end)
		}
		end = begin.Add(t.model.compute)
		time.Sleep(time.Until(end))
		done.Add(1)
	}
	computed := time.Duration(step) * t.model.compute
	seconds := (computed + waited).Seconds()
	return trainTrial{
		Accelerators: accelerators, Steps: step, Utilization: computed.Seconds() / seconds, Passed: waited <= allowed,
		FilesPerSecond: float64(step*accelerators*t.model.batch) / seconds, BytesPerSecond: float64(bytes) / seconds,
	}, nil
}

// load is one reader: it reads count batches.
func (t *trainer) load(ctx context.Context, count int, batches chan<- batch) error {
	buffer := make([]byte, t.buffer)
	for range count {
		var bytes int64
		for range t.model.batch {
			n, err := t.read(ctx, t.sampler.next(), buffer)
			if err != nil {
				return err
			}
			bytes += n
		}
		select {
		case batches <- batch{bytes, time.Now()}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// busiest returns the most accelerators that have passed a trial, and the fewest that have failed one. Either is 0 if there are none.
func busiest(trials []trainTrial) (passed, failed int) {
	for _, t := range trials {
		if t.Passed {
			passed = max(passed, t.Accelerators)
		} else if failed == 0 || t.Accelerators < failed {
			failed = t.Accelerators
		}
	}
	return passed, failed
}

// nextTrial returns the number of accelerators to try next, or 0 at the end. It doubles them until a trial fails, and then bisects.
func nextTrial(trials []trainTrial) int {
	switch passed, failed := busiest(trials); {
	case passed == maxAccelerators || failed == passed+1:
		return 0
	case failed == 0:
		return min(max(1, 2*passed), maxAccelerators)
	default:
		return (passed + failed) / 2
	}
}
