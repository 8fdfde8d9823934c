package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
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

const (
	catchUpClients = 8
	catchUpLimit   = 30 * time.Minute
	catchUpLook    = 100 * time.Millisecond // how often the follower is looked at
)

// CatchUp is what clients noticed while a follower whose disk was emptied got everything again.
type CatchUp struct {
	Seconds float64 `json:"seconds"` // from its start until it had a vote and nearly all of the journal
	Before  Phase   `json:"before"`  // creates while all is well
	During  Phase   `json:"during"`
}

// catchUp kills a follower, empties its folders, starts it, and measures creates until it has caught up.
func (r *run) catchUp(ctx context.Context) (*CatchUp, error) {
	clients, closeAll, err := r.connect(catchUpClients, 0)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	f := clients[0]
	follower, err := r.follower(ctx, f)
	if err != nil {
		return nil, err
	}
	work := fmt.Sprintf("%s/catch-up-%d", r.options.Path, time.Now().UnixNano())
	var found CatchUp
	found.Before = r.measure(ctx, "create", clients, createIn(work+"/before"))
	r.masters.kill(follower)
	if err := errors.Join(os.RemoveAll(follower.journalDir), os.RemoveAll(follower.metaDir)); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := r.masters.start(); err != nil {
		return nil, err
	}
	var caughtUp atomic.Bool
	looked := make(chan error, 1)
	go func() {
		defer caughtUp.Store(true)
		looked <- r.awaitFollower(ctx, f, follower)
	}()
	create := createIn(work + "/during")
	found.During = r.measureFor(ctx, catchUpLimit, "create while a follower catches up", clients,
		func(ctx context.Context, f *client.FS, c int, n int64) (int64, bool, error) {
			if caughtUp.Load() {
				return 0, false, nil
			}
			return create(ctx, f, c, n)
		})
	err = <-looked
	found.Seconds = time.Since(began).Seconds()
	if err != nil {
		return nil, err
	}
	r.progress.say("a follower with an empty disk caught up in %.1f s; create p99 was %.2f ms before and %.2f ms meanwhile", found.Seconds, found.Before.P99, found.During.P99)
	return &found, r.remove(ctx, f, work)
}

// createIn makes files in directories of each client's own below dir.
func createIn(dir string) operation {
	return func(ctx context.Context, f *client.FS, c int, n int64) (int64, bool, error) {
		p := fmt.Sprintf("%s/c%03d/d%04d/part-%06d.bin", dir, c, n/filesPerWorkDirectory, n)
		_, err := f.Create(ctx, p, client.CreateOptions{Recursive: true})
		return 0, true, err
	}
}

// follower is a master of this run that does not lead.
func (r *run) follower(ctx context.Context, f *client.FS) (*masterHost, error) {
	leader, err := f.Leader(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range r.masters.hosts {
		if wire.HostPort(h.name, h.rpc) != leader {
			return h, nil
		}
	}
	return nil, errors.New("a single master has no follower that could catch up")
}

// nearly is how many entries a follower may be behind and still count as one that has caught up, under load.
const nearly = 2000

// awaitFollower returns when the follower has a vote, and nearly all that the leader has.
func (r *run) awaitFollower(ctx context.Context, f *client.FS, h *masterHost) error {
	addr := wire.HostPort(h.name, h.rpc)
	for until := time.Now().Add(catchUpLimit); time.Now().Before(until) && ctx.Err() == nil; time.Sleep(catchUpLook) {
		if err := r.masters.lost(); err != nil {
			return err
		}
		own, err := f.ClusterOf(ctx, addr)
		if err != nil || own.Leader == "" {
			continue
		}
		leader, err := f.ClusterOf(ctx, own.Leader)
		if err != nil || own.Applied+nearly < leader.Applied {
			continue
		}
		for _, m := range leader.Masters {
			if m.Address == addr && !m.Learner && m.Available {
				return nil
			}
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return fmt.Errorf("%s did not catch up within %s", h.name, catchUpLimit)
}

// kill ends one master.
func (m *masters) kill(h *masterHost) {
	h.cmd.Process.Signal(syscall.SIGKILL)
	<-h.ended
	h.cmd = nil
}

// snapshot has the leading master, one of this run's own, write its whole namespace to a file, and takes that away
// again. It returns how long that took and how large the file was.
func (r *run) snapshot(ctx context.Context) (seconds float64, size int64, err error) {
	f, err := r.open()
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	leader, err := f.Leader(ctx)
	if err != nil {
		return 0, 0, err
	}
	conn, err := auth.Self().Dial(r.masters.network(), leader)
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close()
	dir := filepath.Join(r.masters.dir, "backup")
	defer os.RemoveAll(dir)
	began := time.Now()
	done, err := clusterpb.NewAdminClient(conn).Backup(ctx, &clusterpb.BackupRequest{Directory: dir})
	if err != nil {
		return 0, 0, wire.FromStatus("backup", dir, err)
	}
	seconds = time.Since(began).Seconds()
	info, err := os.Stat(done.GetPath())
	if err != nil {
		return 0, 0, err
	}
	r.progress.say("snapshot: %.2f s, %s", seconds, mega(info.Size()))
	return seconds, info.Size(), nil
}
