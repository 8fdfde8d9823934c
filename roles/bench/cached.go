package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// Cached has the medians, in milliseconds, of what must not take longer with more cached files or workers.
type Cached struct {
	Workers  int     `json:"workers"`
	Failover float64 `json:"failoverMs"` // from the kill of the leader until the source has a new directory
	Pin      float64 `json:"pinMs"`
	Removal  float64 `json:"removalMs"`
	Quota    float64 `json:"quotaWriteMs"` // a file is created and completed under a quota over all files
}

func (c *Cached) String() string {
	return fmt.Sprintf("all files cached by %d simulated workers: failover %.0f ms, pin %.2f ms, removal %.2f ms, write under a quota %.2f ms",
		c.Workers, c.Failover, c.Pin, c.Removal, c.Quota)
}

const (
	cachedTries   = 51
	failoverTries = 5
)

// cached has simulated workers report all files, and measures.
func (r *run) cached(ctx context.Context, l layout, directories int64, count int) (*Cached, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	f, err := r.open()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	work := layout{fmt.Sprintf("%s/cached-%d", r.options.Path, time.Now().UnixNano()), cachedTries}
	if _, _, err := r.fill(ctx, work, cachedTries, "files to remove"); err != nil {
		return nil, err
	}
	dirs := []string{work.dir(0)}
	for d := range directories {
		dirs = append(dirs, l.dir(d))
	}
	workers, err := spreadFiles(ctx, f, dirs, count)
	for _, h := range r.masters.hosts {
		if err == nil {
			err = r.awaitFollower(ctx, f, h)
		}
		if err == nil {
			err = r.masters.reportTo(ctx, h, workers)
		}
	}
	c := &Cached{Workers: count}
	if err == nil {
		err = r.timeCalls(ctx, f, work, c)
	}
	if err == nil {
		c.Failover, err = r.failover(ctx, f, work, workers)
	}
	if err != nil {
		return nil, err
	}
	r.progress.say("%s", c)
	return c, f.Remove(ctx, work.root, client.RemoveOptions{Recursive: true})
}

// spreadFiles deals the files of directories out to workers.
func spreadFiles(ctx context.Context, f *client.FS, dirs []string, count int) ([]simulatedWorker, error) {
	cluster, err := f.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	workers := make([]simulatedWorker, count)
	for i := range workers {
		workers[i] = simulatedWorker{id: int64(2*i + 1), cluster: cluster.ID}
	}
	next := 0
	for _, dir := range dirs {
		for info, err := range f.List(ctx, dir, client.StatOptions{}) {
			if err != nil {
				return nil, err
			}
			workers[next].files = append(workers[next].files, info.ID)
			next = (next + 1) % count
		}
	}
	return workers, nil
}

// timeCalls pins, removes and writes each file of a layout.
func (r *run) timeCalls(ctx context.Context, f *client.FS, work layout, c *Cached) error {
	err := f.ChangeSettings(ctx, r.options.Path, client.SettingsChange{Quota: new(int64(1 << 50))})
	each := func(call func(p string) error) float64 {
		r.masters.awaitIdle(ctx)
		ms := make([]float64, work.per)
		for i := int64(0); i < work.per && err == nil; i++ {
			began := time.Now()
			err = call(work.at(i))
			ms[i] = 1000 * time.Since(began).Seconds()
		}
		return median(ms)
	}
	c.Pin = each(func(p string) error { return f.ChangeSettings(ctx, p, client.SettingsChange{Pinned: new(true)}) })
	each(func(p string) error { return f.ChangeSettings(ctx, p, client.SettingsChange{Pinned: new(false)}) })
	c.Removal = each(func(p string) error { return f.Remove(ctx, p, client.RemoveOptions{CacheOnly: true}) })
	c.Quota = each(func(p string) error {
		if _, err := f.Create(ctx, p, client.CreateOptions{}); err != nil {
			return err
		}
		return f.Complete(ctx, p, 0)
	})
	return errors.Join(err, f.ChangeSettings(ctx, r.options.Path, client.SettingsChange{Quota: new(int64(0))}))
}

// failover kills the leader several times, and returns the median time until the source has the next write.
func (r *run) failover(ctx context.Context, f *client.FS, work layout, workers []simulatedWorker) (float64, error) {
	var ms []float64
	for i := range int64(failoverTries) {
		leader, err := f.Leader(ctx)
		at := slices.IndexFunc(r.masters.hosts, func(h *masterHost) bool { return wire.HostPort(h.name, h.rpc) == leader })
		if at < 0 {
			return 0, cmp.Or(err, fmt.Errorf("%s leads, which this run has not started", leader))
		}
		r.masters.awaitIdle(ctx)
		h, dir, began := r.masters.hosts[at], work.dir(1+i), time.Now()
		r.masters.kill(h)
		if err = f.Mkdir(ctx, dir, client.MkdirOptions{}); err == nil {
			_, err = os.Stat(filepath.Join(r.masters.dir, "ufs", dir))
		}
		ms = append(ms, 1000*time.Since(began).Seconds())
		if err = errors.Join(err, r.masters.start()); err == nil {
			err = r.awaitFollower(ctx, f, h)
		}
		if err == nil && len(ms) < failoverTries {
			err = r.masters.reportTo(ctx, h, workers)
		}
		if err != nil {
			return 0, err
		}
	}
	r.progress.say("failovers: %.0f ms", ms)
	return median(ms), nil
}
