package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/cmdline"
)

// Options of a run.
type Options struct {
	Files       []int64 // the sizes of the curve, rising
	Directories int64   // that the largest size is spread over; a smaller size fills the first of them
	Clients     []int
	Connections int           // that the clients share; 0: each has its own
	Duration    time.Duration // of each phase
	Wide        int64         // entries of the directory that `goosefs fs ls` lists; 0: it is not listed
	Batch       int           // paths in one call of a batched stat
	Only        []string      // operations; all by default
	Path        string        // directory of the cluster that everything is made in

	// Masters are to be started on this host, with their state in Dir. 0: there is a cluster, which Open reaches.
	Masters int
	Dir     string
	Restart bool  // try how long a restart takes
	CatchUp bool  // try what clients notice of a follower that gets everything anew
	Bulk    bool  // each size begins with new masters that restore a backup of its files
	Workers []int // simulated ones that report all files as cached, for each of Files; none: that is not measured

	// Open makes a client of the cluster that is configured.
	Open func() (*client.FS, error)
	// Properties are -Dkey=value pairs for processes that are started.
	Properties []string
	Executable string // the program; it lists, and is the masters
	Version    string
	Progress   io.Writer // what happens
}

func (o Options) layout() layout {
	return layout{o.Path + "/fill", max(1, slices.Max(o.Files)/o.Directories)}
}

// run is a run under way.
type run struct {
	options  Options
	progress *progress
	masters  *masters // nil: somebody else's
	open     func() (*client.FS, error)
}

// Namespace makes a run. What it measured before it failed is in the report, too.
func Namespace(ctx context.Context, o Options) (*Report, error) {
	if o.Bulk {
		return inBulk(ctx, o)
	}
	r := &run{options: o, progress: newProgress(o.Progress), open: o.Open}
	report := &Report{Version: o.Version, Time: time.Now(), CPUs: runtime.NumCPU(), Local: o.Masters > 0, Masters: o.Masters}
	if o.Masters > 0 {
		m, err := newMasters(o.Executable, o.Dir, o.Masters, o.Properties)
		if err != nil {
			return report, err
		}
		defer m.close()
		r.masters, r.open = m, m.open
		if err := m.start(); err != nil {
			return report, err
		}
	}
	if err := r.greet(ctx, report); err != nil {
		return report, err
	}
	l := o.layout()
	for i, files := range o.Files {
		p := Point{Files: files, Directories: (files + l.per - 1) / l.per}
		err := r.point(ctx, l, &p)
		if err == nil && i < len(o.Workers) {
			p.Cached, err = r.cached(ctx, l, p.Directories, o.Workers[i])
		}
		report.Points = append(report.Points, p)
		if err != nil {
			if r.masters != nil {
				err = errors.Join(err, r.masters.lost())
			}
			return report, err
		}
	}
	return report, nil
}

// greet waits until the cluster serves.
func (r *run) greet(ctx context.Context, report *Report) error {
	f, err := r.served(ctx, "/")
	if err != nil {
		return err
	}
	defer f.Close()
	c, err := f.Cluster(ctx)
	if err != nil {
		return err
	}
	report.Masters = len(c.Masters)
	r.progress.say("%d masters serve, %s leads; %s files are there", len(c.Masters), c.Leader, cmdline.Commas(c.Files))
	return nil
}

// served returns a client once the cluster tells of path: the caller closes it. It does not wait for masters of its own
// that have ended.
func (r *run) served(ctx context.Context, path string) (*client.FS, error) {
	f, err := r.open()
	if err != nil {
		return nil, err
	}
	if r.masters != nil {
		var stop func()
		ctx, stop = r.masters.watch(ctx)
		defer stop()
	}
	if _, err = f.Stat(ctx, path, client.StatOptions{}); err == nil {
		return f, nil
	}
	if cause := context.Cause(ctx); cause != nil && ctx.Err() != nil {
		err = cause
	}
	return nil, errors.Join(err, f.Close())
}

func (r *run) point(ctx context.Context, l layout, p *Point) error {
	fill, created, err := r.fill(ctx, l, p.Files, "fill")
	if err != nil {
		return err
	}
	if created > 0 {
		p.Fill = &fill
		r.progress.say("filled: %s of %s files in %.0f s, %s/s", cmdline.Commas(created), cmdline.Commas(p.Files), fill.Seconds, cmdline.Commas(int64(fill.PerSecond)))
	}
	if r.masters != nil {
		if p.Costs, err = r.masters.costs(); err != nil {
			return err
		}
	}
	for _, n := range r.options.Clients {
		work := fmt.Sprintf("%s/work-%d", r.options.Path, time.Now().UnixNano())
		phases, err := r.phases(ctx, n, l, p.Files, work)
		p.Phases = append(p.Phases, phases...)
		if err != nil {
			return err
		}
		for _, f := range phases {
			r.progress.say("%-10s %3d clients %10s/s   p50 %.2f ms   p99 %.2f ms", f.Operation, f.Clients, cmdline.Commas(int64(f.PerSecond)), f.P50, f.P99)
		}
	}
	if r.options.Wide > 0 {
		if p.Listing, err = r.list(ctx); err != nil {
			return err
		}
	}
	if r.masters != nil {
		if p.SnapshotSeconds, p.SnapshotBytes, err = r.snapshot(ctx); err != nil {
			return err
		}
	}
	if r.options.CatchUp && len(r.options.Only) == 0 {
		if p.CatchUp, err = r.catchUp(ctx); err != nil {
			return err
		}
	}
	if r.masters != nil && r.options.Restart {
		p.RestartSeconds, err = r.restart(ctx, l.at(p.Files-1))
		r.progress.say("all masters killed and started: served after %.2f s", p.RestartSeconds)
	}
	return err
}

// wants says whether an operation is to be measured. Those that need others come with them.
func (r *run) wants(operation string) bool {
	if len(r.options.Only) == 0 {
		return true
	}
	needs := map[string][]string{"create": {"complete", "rename", "delete"}, "rename": {"delete"}}
	word, _, _ := strings.Cut(operation, " ")
	return slices.ContainsFunc(r.options.Only, func(o string) bool { return o == word || slices.Contains(needs[word], o) })
}

// connect makes n clients, which share so many connections; 0: each has its own.
func (r *run) connect(n, connections int) (clients []*client.FS, closeAll func(), err error) {
	if connections == 0 {
		connections = n
	}
	closeAll = func() {
		for _, f := range clients[:min(connections, len(clients))] {
			f.Close()
		}
	}
	for i := range n {
		if i >= connections {
			clients = append(clients, clients[i%connections])
			continue
		}
		f, err := r.open()
		if err != nil {
			closeAll()
			return nil, nil, err
		}
		clients = append(clients, f)
	}
	return clients, closeAll, nil
}

// remove takes away what a measurement made.
func (r *run) remove(ctx context.Context, f *client.FS, dir string) error {
	err := f.Remove(ctx, dir, client.RemoveOptions{Recursive: true, CacheOnly: true})
	if errors.Is(err, syscall.ENOENT) {
		return nil // nothing was made
	}
	return err
}

// listTries is how often the large directory is listed.
const listTries = 5

// list lets a process of its own list a large directory.
func (r *run) list(ctx context.Context) (Listing, error) {
	dir := fmt.Sprintf("%s/wide-%d", r.options.Path, r.options.Wide)
	if err := r.fillWide(ctx, dir, r.options.Wide); err != nil {
		return Listing{}, err
	}
	listing := Listing{Entries: r.options.Wide}
	for range listTries {
		lines := &lineCounter{}
		cmd := exec.CommandContext(ctx, r.options.Executable, append([]string{"fs", "ls", dir}, r.properties()...)...)
		cmd.Stdout, cmd.Stderr = lines, os.Stderr
		began := time.Now()
		if err := cmd.Run(); err != nil {
			return listing, fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
		}
		listing.Seconds = append(listing.Seconds, time.Since(began).Seconds())
		if lines.n != r.options.Wide {
			return listing, fmt.Errorf("%s has %d entries, ls printed %d", dir, r.options.Wide, lines.n)
		}
	}
	r.progress.say("fs ls of %s entries: %.2f s", cmdline.Commas(listing.Entries), median(listing.Seconds))
	return listing, nil
}

// lineCounter is a writer that counts lines.
type lineCounter struct{ n int64 }

func (l *lineCounter) Write(p []byte) (int, error) {
	for _, b := range p {
		if b == '\n' {
			l.n++
		}
	}
	return len(p), nil
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// properties are those that a client process needs.
func (r *run) properties() []string {
	if r.masters != nil {
		return append(slices.Clone(r.masters.common), r.options.Properties...)
	}
	return r.options.Properties
}

// restart kills all masters and starts them. It returns how long it took, from the start, until path could be told.
func (r *run) restart(ctx context.Context, path string) (seconds float64, err error) {
	r.masters.end(syscall.SIGKILL)
	began := time.Now()
	if err := r.masters.start(); err != nil {
		return 0, err
	}
	f, err := r.served(ctx, path)
	if err != nil {
		return 0, err
	}
	return time.Since(began).Seconds(), f.Close()
}

// open makes a client of the masters that this run started.
func (m *masters) open() (*client.FS, error) {
	var addresses []string
	for _, h := range m.hosts {
		addresses = append(addresses, wire.HostPort(h.name, h.rpc))
	}
	return client.New(client.Config{Masters: addresses, Network: m.network(), Login: auth.Self()})
}

// network is that of the masters' names.
func (m *masters) network() wire.Network {
	table := make(map[string]string)
	for i, h := range m.hosts {
		table[h.name] = loopback(i)
	}
	return wire.TCP{Hosts: table}
}

// operation is one call of a client: the n-th of client c. more is false when the client has nothing left to do.
// names is how many names it told, beside what it did.
type operation func(ctx context.Context, f *client.FS, c int, n int64) (names int64, more bool, err error)

// meter measures what a phase costs.
type meter struct {
	r       *run
	began   time.Time
	masters time.Duration
	own     time.Duration
}

func (r *run) startMeter() *meter {
	m := &meter{r: r, began: time.Now(), own: ownBusy()}
	if r.masters != nil {
		m.masters = r.masters.busy()
	}
	return m
}

func (m *meter) stop(operation string, clients int, took *histogram) Phase {
	seconds := time.Since(m.began).Seconds()
	p := Phase{
		Operation: operation, Clients: clients, Operations: took.total, Seconds: seconds, PerSecond: float64(took.total) / seconds,
		P50: ms(took.quantile(0.50)), P99: ms(took.quantile(0.99)), Max: ms(took.max),
		ClientBusySeconds: (ownBusy() - m.own).Seconds(),
	}
	if m.r.masters != nil {
		p.MasterBusySeconds = (m.r.masters.busy() - m.masters).Seconds()
	}
	return p
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// measure lets every client do op again and again, for the time of a phase. Failures are counted, and the first is told.
func (r *run) measure(ctx context.Context, name string, clients []*client.FS, op operation) Phase {
	return r.measureFor(ctx, r.options.Duration, name, clients, op)
}

// measureFor is measure for another time.
func (r *run) measureFor(ctx context.Context, long time.Duration, name string, clients []*client.FS, op operation) Phase {
	var done, names, failures atomic.Int64
	var total struct {
		sync.Mutex
		histogram
		failure error
	}
	stop := r.progress.watch(fmt.Sprintf("%s, %d clients", name, len(clients)), &done, 0)
	defer stop()
	meter := r.startMeter()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	end := meter.began.Add(long)
	var wg sync.WaitGroup
	for c, f := range clients {
		wg.Go(func() {
			var took histogram
			var failure error
			for n := int64(0); ctx.Err() == nil; n++ {
				began := time.Now()
				if n > 0 && began.After(end) { // however late a client starts, it does something
					break
				}
				told, more, err := op(ctx, f, c, n)
				if !more {
					break
				}
				if err != nil {
					failures.Add(1)
					failure = err
					continue
				}
				took.add(time.Since(began))
				done.Add(1)
				names.Add(told)
			}
			total.Lock()
			defer total.Unlock()
			total.merge(&took)
			if total.failure == nil {
				total.failure = failure
			}
		})
	}
	wg.Wait()
	p := meter.stop(name, len(clients), &total.histogram)
	p.Names, p.Failures = names.Load(), failures.Load()
	if total.failure != nil {
		p.Failure = total.failure.Error()
	}
	return p
}

// phases measures every operation with so many clients. Files that it makes are its own, in work; others are those of l,
// total of them.
func (r *run) phases(ctx context.Context, n int, l layout, total int64, work string) ([]Phase, error) {
	clients, closeAll, err := r.connect(n, r.options.Connections)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	made := make([]int64, n) // by client; each is written by its client alone
	moved := make([]int64, n)
	file := func(c int, i int64) string {
		return fmt.Sprintf("%s/c%03d/d%04d/part-%06d.bin", work, c, i/filesPerWorkDirectory, i)
	}
	const renamed = ".moved"
	existing := func(c int, i int64) string { return l.at(rand.Int64N(total)) }

	steps := []struct {
		name string
		op   operation
	}{
		{"create", func(ctx context.Context, f *client.FS, c int, i int64) (int64, bool, error) {
			_, err := f.Create(ctx, file(c, i), client.CreateOptions{Recursive: true})
			made[c] = i + 1
			return 0, true, err
		}},
		{"complete", func(ctx context.Context, f *client.FS, c int, i int64) (int64, bool, error) {
			if i >= made[c] {
				return 0, false, nil
			}
			return 0, true, f.Complete(ctx, file(c, i), 0)
		}},
		{"stat", func(ctx context.Context, f *client.FS, c int, i int64) (int64, bool, error) {
			_, err := f.Stat(ctx, existing(c, i), client.StatOptions{})
			return 1, true, err
		}},
		{fmt.Sprintf("batch of %d", r.options.Batch), func(ctx context.Context, f *client.FS, c int, i int64) (int64, bool, error) {
			paths := make([]string, r.options.Batch)
			for j := range paths {
				paths[j] = existing(c, i)
			}
			infos, failed, err := f.StatBatch(ctx, paths, client.StatOptions{})
			if err == nil && len(failed) > 0 {
				err = fmt.Errorf("stat of %d paths: %d failed, %s the first", len(paths), len(failed), failed[0])
			}
			return int64(len(infos)), true, err
		}},
		{"list", func(ctx context.Context, f *client.FS, c int, i int64) (int64, bool, error) {
			var entries int64
			for _, err := range f.List(ctx, l.dir(rand.Int64N((total+l.per-1)/l.per)), client.StatOptions{}) {
				if err != nil {
					return entries, true, err
				}
				entries++
			}
			return entries, true, nil
		}},
		{"rename", func(ctx context.Context, f *client.FS, c int, i int64) (int64, bool, error) {
			if i >= made[c] {
				return 0, false, nil
			}
			moved[c] = i + 1
			return 0, true, f.Rename(ctx, file(c, i), file(c, i)+renamed)
		}},
		{"delete", func(ctx context.Context, f *client.FS, c int, i int64) (int64, bool, error) {
			if i >= moved[c] {
				return 0, false, nil
			}
			return 0, true, f.Remove(ctx, file(c, i)+renamed, client.RemoveOptions{CacheOnly: true})
		}},
	}
	var phases []Phase
	for _, s := range steps {
		if !r.wants(s.name) {
			continue
		}
		phases = append(phases, r.measure(ctx, s.name, clients, s.op))
		if ctx.Err() != nil {
			return phases, context.Cause(ctx)
		}
	}
	return phases, r.remove(ctx, clients[0], work)
}

// filesPerWorkDirectory is how many files a client makes in one directory before it makes the next.
const filesPerWorkDirectory = 1000
