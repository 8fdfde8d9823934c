package shell

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/secrets"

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
		return s.topOfMount(ctx, every, live)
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
			if err := s.printPicture(now, last); err != nil {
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
		select {
		case <-time.After(every):
		case <-ctx.Done():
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
	live, _ := byLife(workers)
	for _, w := range live {
		files, err := c.HotFiles(ctx, addressOf(w))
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
	if p.state, err = leading(ctx, c); err != nil {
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

func (s *session) printPicture(now, last picture) error {
	workers, mounts := workerRates(now, last), mountRates(now, last)
	if s.wantsJSON() {
		return s.json(map[string]any{"leader": now.leader, "files": now.state.Files, "directories": now.state.Dirs, "workers": workers, "mounts": mounts, "hot": now.hot})
	}
	live, lost := byLife(now.workers)
	s.printf("Leader %s, up %s; %s files, %s directories; %d workers, %d lost\n\n", now.leader, now.state.Now.Sub(now.state.Started).Round(time.Second),
		commas(now.state.Files), commas(now.state.Dirs), len(live), len(lost))
	table := [][]string{{"Worker", "Used", "Of", "Blocks", "From cache", "From source"}}
	for _, w := range workers {
		if !w.Live {
			table = append(table, []string{s.name(w.Host), "lost", "", "", "", ""})
			continue
		}
		table = append(table, []string{s.name(w.Host), fmt.Sprintf("%s (%d%%)", humanSize(w.Used), percent(w.Used, w.Quota)), humanSize(w.Quota),
			commas(w.Blocks), humanSize(w.Cache) + "/s", humanSize(w.Source) + "/s"})
	}
	s.printColumns(table, make([]int, 6))
	table = [][]string{{"Mount", "Requests", "Received", "Errors", "Source"}}
	for _, m := range mounts {
		table = append(table, []string{s.name(m.Path), commas(m.Requests), humanSize(m.Received), commas(m.Errors), s.name(m.UFS)})
	}
	s.printf("\n")
	err := s.printColumns(table, make([]int, 5))
	if len(now.hot) == 0 {
		return err
	}
	table = [][]string{{"Read lately", "File"}}
	for _, f := range now.hot {
		table = append(table, []string{humanSize(f.Bytes), s.name(f.Path)})
	}
	s.printf("\n")
	return s.printColumns(table, make([]int, 2))
}
