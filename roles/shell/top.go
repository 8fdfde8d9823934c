package shell

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/client/activity"
	"goosefs/internal/proc"
	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

func topVerb() verb {
	return verb{
		name: "top", args: "[--once] [--interval <time>] [<mount point>]",
		summary: "show what a mount waits for, or what workers serve and sources are asked",
		about: "With a mount point it shows that mount each second, and names its bottleneck; only root and the user who runs the mount may. " +
			"Of a cluster, rates are of the time since the picture before; those of the first, and with --once, are means since each worker started. " +
			"Where no terminal reads it, there is one picture. " +
			"The files are those that workers sent most of lately; what programs read directly from a worker's disk is not in it.",
		examples: []string{"goosefs top /mnt/data", "goosefs top", "goosefs top --once --json"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("once", "print one picture, and end"),
				&cli.DurationFlag{Name: "interval", Usage: "time between two pictures", Value: 2 * time.Second},
				jsonFlag(),
			}
		},
		max: 1,
		run: runTop,
	}
}

func runTop(ctx context.Context, s *session) error {
	every := s.flags.Duration("interval")
	if every < 100*time.Millisecond {
		return usagef("--interval: %s is less than 100ms", every)
	}
	live := s.toPerson && !s.flags.Bool("once") && !s.wantsJSON()
	if s.flags.NArg() > 0 {
		if !s.flags.IsSet("interval") {
			every = time.Second
		}
		return topOfMount(ctx, s, every, live)
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	for last := (picture{}); ; {
		now, err := takePicture(ctx, c)
		switch {
		case err != nil && (!live || last.leader == "" || stops(err)):
			return err
		case err != nil: // an election, perhaps
			s.sayf("%s\n", safe(err))
		default:
			if live {
				s.printf("\x1b[H\x1b[2J")
			}
			if err := printPicture(s, now, last); err != nil {
				return err
			}
			last = now
		}
		if !live {
			return nil
		}
		if err := s.out.Flush(); err != nil {
			return err
		}
		if !retry.Sleep(ctx, every) {
			return nil // this is how it ends
		}
	}
}

// picture is a cluster at one moment.
type picture struct {
	leader  string
	state   client.Cluster
	workers []client.Worker
	mounts  []client.MountPoint
	sources client.SourceReport
	hot     []hotFile
}

// hotFile is a file that streams read much of lately.
type hotFile struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"` // what was read a minute ago counts half
}

// mostHot is how many files are shown.
const mostHot = 10

// hottest adds up what all workers tell. One that does not answer is left out.
func hottest(ctx context.Context, c cluster, workers []client.Worker) (list []hotFile) {
	sum := make(map[int64]int64)
	live, _ := doctor.ByLife(workers)
	for _, w := range live {
		files, err := c.HotFiles(ctx, doctor.AddressOf(w))
		if err != nil {
			continue
		}
		for id, bytes := range files {
			sum[id] += bytes
		}
	}
	ids := slices.SortedFunc(maps.Keys(sum), func(a, b int64) int { return cmp.Or(cmp.Compare(sum[b], sum[a]), cmp.Compare(a, b)) })
	for _, id := range ids[:min(mostHot, len(ids))] {
		path, err := c.FilePath(ctx, id)
		if err != nil {
			path = fmt.Sprintf("file %d", id) // it is gone, or not everybody may know
		}
		list = append(list, hotFile{path, sum[id]})
	}
	return list
}

func takePicture(ctx context.Context, c cluster) (p picture, err error) {
	if p.state, err = doctor.Leading(ctx, c); err != nil {
		return p, err
	}
	p.leader = p.state.Leader
	if p.workers, err = c.Workers(ctx); err != nil {
		return p, err
	}
	if p.mounts, err = c.Mounts(ctx); err != nil {
		return p, err
	}
	for i := range p.mounts {
		p.mounts[i].UFS = secrets.MaskURI(p.mounts[i].UFS)
	}
	p.hot = hottest(ctx, c, p.workers)
	p.sources, err = c.SourceReport(ctx)
	return p, err
}

// workerRate is what a worker served, in bytes a second.
type workerRate struct {
	Host   string `json:"host"`
	Live   bool   `json:"live"`
	Used   int64  `json:"used"`
	Quota  int64  `json:"quota"`
	Cache  int64  `json:"fromCache"`  // bytes a second
	Source int64  `json:"fromSource"` // bytes a second
	Blocks int64  `json:"blocks"`
}

// mountRate is what the source of a mount was asked.
type mountRate struct {
	Path     string `json:"path"`
	UFS      string `json:"ufs"`
	Requests int64  `json:"requests"` // since the picture before, or ever
	Received int64  `json:"received"` // bytes
	Errors   int64  `json:"errors"`
}

// workerRates compares two pictures. What is not in the first is measured since the worker's start.
func workerRates(now, last picture) (list []workerRate) {
	for _, w := range now.workers {
		own := storageOf([]client.Worker{w})
		r := workerRate{Host: w.Host, Live: w.Live, Used: own.used, Quota: own.quota, Blocks: w.Blocks}
		cache, source, since := w.FromCache, w.FromUFS, now.state.Now.Sub(w.Started)
		for _, old := range last.workers {
			if old.ID == w.ID && old.Started.Equal(w.Started) && old.FromCache <= w.FromCache && old.FromUFS <= w.FromUFS {
				cache, source, since = w.FromCache-old.FromCache, w.FromUFS-old.FromUFS, now.state.Now.Sub(last.state.Now)
			}
		}
		if seconds := since.Seconds(); seconds > 0 && w.Live {
			r.Cache, r.Source = int64(float64(cache)/seconds), int64(float64(source)/seconds)
		}
		list = append(list, r)
	}
	return list
}

func mountRates(now, last picture) (list []mountRate) {
	for _, m := range now.mounts {
		asked, before := now.sources.Requests[m.ID], last.sources.Requests[m.ID]
		sum := func(r client.SourceRequests) int64 { return r.Get + r.List + r.Head + r.Put + r.Other }
		r := mountRate{Path: m.Path, UFS: m.UFS, Requests: sum(asked), Received: asked.Received, Errors: asked.Errors}
		if sum(before) <= r.Requests && before.Received <= r.Received {
			r.Requests, r.Received, r.Errors = r.Requests-sum(before), r.Received-before.Received, r.Errors-before.Errors
		}
		list = append(list, r)
	}
	return list
}

func printPicture(s *session, now, last picture) error {
	workers, mounts := workerRates(now, last), mountRates(now, last)
	if s.wantsJSON() {
		return s.json(map[string]any{"leader": now.leader, "files": now.state.Files, "directories": now.state.Dirs, "workers": workers, "mounts": mounts, "hot": now.hot})
	}
	live, lost := doctor.ByLife(now.workers)
	s.printf("Leader %s, up %s; %s files, %s directories; %d workers, %d lost\n\n", now.leader, now.state.Now.Sub(now.state.Started).Round(time.Second),
		cmdline.Commas(now.state.Files), cmdline.Commas(now.state.Dirs), len(live), len(lost))
	table := [][]string{{"Worker", "Used", "Of", "Blocks", "From cache", "From source"}}
	for _, w := range workers {
		if !w.Live {
			table = append(table, []string{s.name(w.Host), "lost", "", "", "", ""})
			continue
		}
		table = append(table, []string{s.name(w.Host), fmt.Sprintf("%s (%d%%)", cmdline.HumanSize(w.Used), percent(w.Used, w.Quota)), cmdline.HumanSize(w.Quota),
			cmdline.Commas(w.Blocks), cmdline.HumanSize(w.Cache) + "/s", cmdline.HumanSize(w.Source) + "/s"})
	}
	s.printColumns(table, make([]int, 6))
	table = [][]string{{"Mount", "Requests", "Received", "Errors", "Source"}}
	for _, m := range mounts {
		table = append(table, []string{s.name(m.Path), cmdline.Commas(m.Requests), cmdline.HumanSize(m.Received), cmdline.Commas(m.Errors), s.name(m.UFS)})
	}
	s.printf("\n")
	err := s.printColumns(table, make([]int, 5))
	if len(now.hot) == 0 {
		return err
	}
	table = [][]string{{"Read lately", "File"}}
	for _, f := range now.hot {
		table = append(table, []string{cmdline.HumanSize(f.Bytes), s.name(f.Path)})
	}
	s.printf("\n")
	return s.printColumns(table, make([]int, 2))
}

// topOfMount is goosefs top for a mount point.
func topOfMount(ctx context.Context, s *session, every time.Duration, live bool) error {
	return watchMount(ctx, s, every, live, func(l activity.Line) error {
		switch {
		case l.Summary == nil:
			return nil
		case s.wantsJSON():
			return s.json(l.Summary)
		case live:
			s.printf("\x1b[H\x1b[2J")
		}
		printSummary(s, *l.Summary)
		return nil
	})
}

func printSummary(s *session, sum activity.Summary) {
	line := func(label, format string, args ...any) { s.printf("%-12s %s\n", label, fmt.Sprintf(format, args...)) }
	rate := func(n int64) int64 { return int64(float64(n)/sum.Period.Seconds() + 0.5) }
	read := func(o activity.Origin) string { return cmdline.HumanSize(rate(sum.Bytes[o])) }
	waited := func(d time.Duration) string { return fmt.Sprintf("%.2f s/s", d.Seconds()/sum.Period.Seconds()) }

	line("bottleneck", "%s: %s\n", cmdline.Shown(sum.Bottleneck), cmdline.Shown(sum.Advice))
	line("operations", "%s", byValue(sum.Ops, func(n int64) string { return cmdline.Commas(rate(n)) + "/s" }))
	line("read", "%s/s from the cache, %s/s from workers, %s/s from the source", read(activity.Cache), read(activity.Worker), read(activity.Source))
	line("passthrough", "%s opens/s, whose reads only the kernel sees", cmdline.Commas(rate(sum.Passed)))
	line("waiting", "%s", byValue(sum.Waited, waited))
	line("in flight", "%d operations", sum.InFlight)
	if sum.Problem != "" {
		line("cluster", "%s", sum.Problem)
	} else {
		line("fetching", "%s/s in %d requests at once, with readahead; %d blocks evicted", cmdline.HumanSize(rate(sum.Fetched)), sum.Fetches, sum.Evicted)
		line("pending", "%s", cmdline.Changes(sum.Pending, sum.PendingBytes))
	}
	waiters := func(title string, list []activity.Waiter) {
		for i, w := range list {
			if i == 0 {
				s.printf("\n%-12s %s\n", "Waiting", title)
			}
			line(waited(w.Waited), "%s", w.Name)
		}
	}
	waiters("Process", sum.Processes)
	waiters("Directory", sum.Directories)
}

// byValue lists a map, the largest value first.
func byValue[V cmp.Ordered](values map[string]V, format func(V) string) string {
	keys := slices.SortedFunc(maps.Keys(values), func(a, b string) int { return cmp.Or(cmp.Compare(values[b], values[a]), cmp.Compare(a, b)) })
	for i, key := range keys {
		keys[i] = cmdline.Shown(key) + " " + format(values[key])
	}
	return cmp.Or(strings.Join(keys, ", "), "none")
}

// mostBusy is how many directories a report names.
const mostBusy = 3

// busyDirectory is the requests that a directory, with all below it, has caused at its source.
type busyDirectory struct {
	Path     string  `json:"path"`
	Requests int64   `json:"requests"`
	Listings int64   `json:"listings"`
	Share    float64 `json:"share"` // of the requests about all directories, from 0 to 1
	Rest     bool    `json:"rest"`  // busy directories below it are counted apart
}

// busiest returns the directories of some sources that have caused most requests. Their paths are below point.
func busiest(sources []client.MountPoint, r client.SourceReport, point string) (all []busyDirectory) {
	var total int64
	for _, source := range sources {
		for _, d := range r.Busiest(source.ID) {
			all, total = append(all, busyDirectory{Path: path.Join(point, source.Path, d.Path), Requests: d.Requests, Listings: d.Listings}), total+d.Requests
		}
	}
	slices.SortStableFunc(all, func(a, b busyDirectory) int { return cmp.Compare(b.Requests, a.Requests) })
	for i := range all {
		below := strings.TrimSuffix(all[i].Path, "/") + "/"
		all[i].Share = float64(all[i].Requests) / float64(total)
		all[i].Rest = slices.ContainsFunc(all, func(d busyDirectory) bool { return len(d.Path) > len(below) && strings.HasPrefix(d.Path, below) })
	}
	return all[:min(len(all), mostBusy)]
}

// askBusiest is [busiest] of a whole cluster; nothing if that does not answer.
func askBusiest(ctx context.Context, c cluster, point string) []busyDirectory {
	sources, _ := c.Mounts(ctx)
	report, _ := c.SourceReport(ctx)
	return busiest(sources, report, point)
}

func busyLine(s *session, d busyDirectory) string {
	where := "in"
	if d.Rest {
		where = "elsewhere in"
	}
	return fmt.Sprintf("%.0f%% %s %s: %d, of which %d listings", 100*d.Share, where, s.name(d.Path), d.Requests, d.Listings)
}

func traceVerb() verb {
	return verb{
		name: "trace", args: "[--json] <mount point>",
		summary: "print each operation of a mount, with process, path, range, time and origin",
		about: "It runs until it is interrupted. Only root and the user who runs the mount may use it. What the kernel answers from its own cache, or by " +
			"passthrough, does not appear. If the output is not taken in time, lines are lost, and a line says how many.",
		examples: []string{"goosefs trace /mnt/data", "goosefs trace --json /mnt/data"},
		flags:    onlyJSON,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return watchMount(ctx, s, 0, true, func(l activity.Line) error {
				switch {
				case s.wantsJSON():
					return s.json(l)
				case l.Event == nil:
					return s.printf("lost %d operations: the output was not taken in time\n", l.Lost)
				}
				extent := "-"
				if l.Length > 0 {
					extent = fmt.Sprintf("%d+%d", l.Offset, l.Length)
				}
				return s.printf("%s %s[%d] %-8s %9.3fms %-6s %s %s\n", l.Time.Format("15:04:05.000000"), l.Process, l.PID, l.Op,
					l.Took.Seconds()*1000, cmp.Or(l.Origin, "-"), extent, l.Path)
			})
		},
	}
}

// watchMount prints the activity of the mount that the first argument is in: one line of it, or all.
func watchMount(ctx context.Context, s *session, period time.Duration, all bool, show func(activity.Line) error) error {
	mounts, err := proc.Mounts()
	if err != nil {
		return err
	}
	var found proc.Mount
	at := proc.ResolvePoint(s.arg(0))
	for _, m := range mounts {
		if len(m.Point) >= len(found.Point) && strings.HasPrefix(at+"/", m.Point+"/") {
			found = m
		}
	}
	if !strings.HasPrefix(found.Type, "fuse.goosefs") {
		return faultf("watch", s.arg(0), syscall.ENOENT, "%s is in no FUSE mount of goosefs; goosefs status lists them", s.arg(0))
	}
	var unwritten error
	err = activity.Watch(ctx, found.Dev, found.Owner, period, func(l activity.Line) bool {
		unwritten = cmp.Or(show(l), s.out.Flush())
		return all && unwritten == nil
	})
	if err != nil {
		return fmt.Errorf("cannot watch %s: %w", found.Point, err)
	}
	return unwritten
}
