package shell

import (
	"context"
	"iter"
	"time"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

// jobCancelTime is how long an interrupted command tries to end its job.
const jobCancelTime = 10 * time.Second

func loadVerb() verb {
	return verb{
		name: "load", args: "[--replication <n>] [--bandwidth <size>] [--hosts <list>] [--local] [--dryrun] <path> ...",
		summary: "load files, or all files in a directory, into the cache",
		about: "Several files are loaded in parallel. If a file fails, the others are still loaded, and the failure is listed. The command also fails if not all files are cached when it ends. " +
			"With --replication, --bandwidth, --hosts or --local the masters do it as a job, which ends with the command; distributedLoad goes on.",
		examples: []string{"goosefs fs load /data", "goosefs fs load '/data/*.gz'", "goosefs fs load --bandwidth 100MB /data"},
		flags: func() []cli.Flag {
			return []cli.Flag{replicationFlag(), bandwidthFlag("load"), hostsFlag(), localFlag(), dryRunFlag("loaded")}
		},
		min: 1, max: -1,
		run: func(ctx context.Context, s *session) error {
			o, err := s.fresh(false)
			if err != nil {
				return err
			}
			job := client.LoadOptions{StatOptions: o, OverCapacity: true}
			if job.Replicas, err = s.number("replication", 1); err == nil {
				job.Bandwidth, err = s.bandwidth()
			}
			if err != nil {
				return err
			}
			if job.Only, err = s.hostsToLoad(ctx); err != nil {
				return err
			}
			job.OverCapacity = job.Only == nil // only the job can check that the files are on those hosts
			var paths []string
			err = s.each(ctx, 0, func(path string) error {
				paths = append(paths, path)
				if s.flags.Bool("dryrun") {
					return s.dryLoad(ctx, path, job)
				}
				if err := checkShares(ctx, s, path); err != nil {
					return err
				}
				if job.Replicas > 1 || job.Bandwidth > 0 || job.Only != nil {
					return loadAsJob(ctx, s, path, job)
				}
				return load(ctx, s, path, o)
			})
			if err != nil || s.flags.Bool("dryrun") {
				return err
			}
			return checkLoaded(ctx, s, paths, job.Bandwidth == 0 && job.Only == nil)
		},
	}
}

// loadAsJob has the masters load, for as long as the command runs.
func loadAsJob(ctx context.Context, s *session, path string, o client.LoadOptions) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	job, err := c.StartLoad(ctx, path, o)
	if err != nil {
		return err
	}
	if job, err = s.followJob(ctx, c, job); err != nil {
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobCancelTime)
		defer cancel()
		if _, failed := c.CancelJob(end, job.ID); failed != nil {
			s.report(failed)
		}
		return err
	}
	switch {
	case job.Status != "COMPLETED" || job.Failed > 0:
		return s.loadEnded(path, job)
	case job.Files == 0 && job.CachedFiles > 0:
		return s.sayf("%s already in GooseFS fully\n", s.name(path))
	}
	return s.sayf("%s loaded\n", s.name(path))
}

func load(ctx context.Context, s *session, path string, o client.StatOptions) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	var total totals
	if s.watched { // a bar needs to know how long it is
		if total, err = s.count(ctx, path, o); err != nil {
			return err
		}
	}
	var loaded totals
	var failures []error
	m := s.startMeter("Loading "+shown(path), max(0, total.bytes-total.cached), inBytes)
	err = inParallel(ctx, files(tree(ctx, c, path, o), path),
		func(ctx context.Context, i client.Info) error {
			if i.Symlink != "" {
				return isLink("load", i)
			}
			if i.Percent >= 100 || i.Length == 0 {
				return nil
			}
			return loadFile(ctx, c, i, m.add)
		},
		func(i client.Info, err error) error {
			switch {
			case stops(err):
				return err
			case err != nil:
				failures = append(failures, err)
				return nil
			}
			loaded.add(i)
			if m != nil && s.toPerson {
				return nil // the bar tells enough
			}
			if i.Percent >= 100 || i.Length == 0 {
				return s.sayf("%s already in GooseFS fully\n", s.name(i.Path))
			}
			return s.sayf("%s loaded\n", s.name(i.Path))
		})
	m.stop(err == nil && len(failures) == 0)
	if m != nil && s.toPerson && err == nil && len(failures) == 0 {
		s.sayf("%s loaded\n", s.name(path))
	}
	s.reportAll(failures)
	switch {
	case err != nil:
		return err
	case len(failures) > 0:
		return faultf("load", path, errnoOf(failures[0]), "%s: %d of %d files failed to load", path, len(failures), int64(len(failures))+loaded.files)
	}
	return nil
}

// files leaves out directories, and links but for the one that was named.
func files(infos iter.Seq2[client.Info, error], named string) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for info, err := range infos {
			if err == nil && (info.Dir || info.Symlink != "" && info.Path != named) {
				continue
			}
			if !yield(info, err) {
				return
			}
		}
	}
}
