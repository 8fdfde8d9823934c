package bench

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/host"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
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

// model is a training workload of MLPerf Storage v3.0, on a B200. The figures are those of mlcommons/storage, configs/dlio/workload.
type model struct {
	name, title string
	// A file is one sample. Sizes are normally distributed.
	meanSize, sizeDeviation int64
	batch                   int           // files in a step of one accelerator
	readers                 int           // of one accelerator
	compute                 time.Duration // of a step
	pass                    float64       // the least utilization at which an accelerator counts as busy
}

const (
	// officialSteps is how long a valid run of MLPerf Storage lasts at least.
	officialSteps = 500
	// officialMemories is how many times the host's memory its dataset has at least.
	officialMemories = 5
)

func findModel(name string) (model, bool) {
	for _, m := range []model{
		{name: "retinanet", title: "RetinaNet", meanSize: 322_957, batch: 24, readers: 8, compute: 47_550 * time.Microsecond, pass: 0.85},
		{name: "unet3d", title: "UNet3D", meanSize: 146_600_628, sizeDeviation: 68_341_808, batch: 7, readers: 4, compute: 162 * time.Millisecond, pass: 0.90},
	} {
		if m.name == name {
			return m, true
		}
	}
	return model{}, false
}

// demand is the files a second that an accelerator takes if it never waits.
func (m model) demand() float64 { return float64(m.batch) / m.compute.Seconds() }

// sizes returns the sizes of as many files as fit into total bytes. They are the same each time, and within two deviations of the mean.
func (m model) sizes(total int64) (sizes []int64) {
	random := rand.New(rand.NewPCG(1, 2))
	for {
		size := m.meanSize + int64(max(-2, min(2, random.NormFloat64()))*float64(m.sizeDeviation))
		if size > total {
			return sizes
		}
		sizes, total = append(sizes, size), total-size
	}
}

// laySamples writes up to total bytes of a model's files into a new or empty folder. If it fails, it removes what it has created.
func laySamples(ctx context.Context, m model, root string, total int64, p *progress) (files int, bytes int64, err error) {
	var created []string
	defer func() {
		if err != nil {
			for _, name := range slices.Backward(created) {
				os.Remove(name) // a directory stays if another program has put something there
			}
		}
	}()
	others, err := os.ReadDir(root)
	if errors.Is(err, fs.ErrNotExist) {
		err = os.Mkdir(root, 0o755)
		if err == nil {
			created = append(created, root)
		}
	}
	if err != nil {
		return 0, 0, err
	}
	if len(others) > 0 {
		return 0, 0, fmt.Errorf("%s holds other files: name a new folder", root)
	}
	free, _, err := host.FreeSpace(root)
	if err != nil {
		return 0, 0, err
	}
	if free < total {
		return 0, 0, fmt.Errorf("%s: %s are needed and %s are free: choose a smaller --size", root, bytesText(total), bytesText(free))
	}
	sizes := m.sizes(total)
	if len(sizes) == 0 {
		return 0, 0, fmt.Errorf("--size %s is too small: a file of %s has about %s", bytesText(total), m.title, bytesText(m.meanSize))
	}

	var done atomic.Int64
	defer p.watch("lay files in "+root+", KiB", &done, total>>10)()
	noise, buffer := rand.NewChaCha8([32]byte{1}), make([]byte, 1<<20)
	for i, size := range sizes {
		dir := filepath.Join(root, fmt.Sprintf("d%04d", i/filesPerDirectory))
		if i%filesPerDirectory == 0 {
			err := os.Mkdir(dir, 0o755)
			if err != nil {
				return 0, 0, err
			}
			created = append(created, dir)
		}
		name := filepath.Join(dir, fmt.Sprintf("f%07d", i))
		err := writeNoise(ctx, name, size, noise, buffer, &done)
		if !errors.Is(err, fs.ErrExist) {
			created = append(created, name)
		}
		if err != nil {
			return 0, 0, err
		}
		bytes += size
	}
	return len(sizes), bytes, syncBelow(root)
}

// listSamples returns the files below a folder by name, and links to files. It stops at limit, unless that is 0.
func listSamples(ctx context.Context, dir string, limit int) (names []string, err error) {
	// With the slash, a link to a folder is followed and a file is refused.
	err = filepath.WalkDir(dir+"/", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		kind := d.Type()
		if kind == fs.ModeSymlink {
			target, err := os.Stat(name)
			if err != nil {
				return err
			}
			kind = target.Mode()
		}
		if kind.IsRegular() {
			names = append(names, name)
		}
		if limit > 0 && len(names) == limit {
			return fs.SkipAll
		}
		return ctx.Err()
	})
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("%s has no files: create some with goosefs bench train --lay FOLDER", dir)
	}
	return names, err
}

// readSample reads a whole file through the buffer, and returns its size.
func readSample(ctx context.Context, name string, buffer []byte) (size int64, err error) {
	fd, err := openFile(name)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	for ctx.Err() == nil {
		n, err := unix.Read(fd, buffer)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			return size, &fs.PathError{Op: "read", Path: name, Err: err}
		case n == 0:
			return size, nil
		}
		size += int64(n)
	}
	return size, ctx.Err()
}

// sampler hands out files, epoch after epoch: each once in an epoch, and each epoch in another order.
type sampler struct {
	mu     sync.Mutex
	names  []string
	at     int
	random *rand.Rand
}

func newSampler(names []string) *sampler {
	return &sampler{names: slices.Clone(names), random: rand.New(rand.NewPCG(3, 4))}
}

func (s *sampler) next() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	// One step of a Fisher-Yates shuffle, so that no reader waits for a whole one.
	i, j := s.at, s.at+s.random.IntN(len(s.names)-s.at)
	s.names[i], s.names[j] = s.names[j], s.names[i]
	s.at = (i + 1) % len(s.names)
	return s.names[i]
}
