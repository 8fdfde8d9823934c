package shell

import (
	"context"
	"math"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire/paths"
)

const (
	loadChecks  = 3        // of one command, at most
	cheapReload = 64 << 20 // bytes; more are loaded again only if most of all has stayed
)

// checkLoaded fails unless all files below the paths are cached. What a load came to last may have evicted what was cached
// before. With reload, that is loaded again, for as long as this helps.
func checkLoaded(ctx context.Context, s *session, paths []string, reload bool) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if len(paths) > 1 { // each fits by itself
		if err := checkShares(ctx, s, paths...); err != nil {
			return err
		}
	}
	for check, before := 1, int64(math.MaxInt64); ; check++ {
		var t totals
		for _, path := range paths {
			err := eachLoadable(ctx, c, path, func(context.Context, client.Info) error { return nil }, t.add)
			if err != nil {
				return err
			}
		}
		missing := t.bytes - t.cached
		switch {
		case missing == 0:
			return nil
		case !reload || check == loadChecks || missing >= before || missing > max(cheapReload, t.cached):
			return faultf("load", paths[0], syscall.ENOSPC, "only %s of %s stayed in the cache: add workers, free or unpin other files, or load less", humanSize(t.cached), humanSize(t.bytes))
		}
		before = missing
		for _, path := range paths {
			err := eachLoadable(ctx, c, path, func(ctx context.Context, i client.Info) error {
				if i.Percent >= 100 {
					return nil
				}
				return loadFile(ctx, c, i, func(int64) {})
			}, func(client.Info) {})
			if err != nil {
				return err
			}
		}
	}
}

// checkShares fails if the files below some paths exceed a share of the cache that workers enforce.
func checkShares(ctx context.Context, s *session, roots ...string) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	workers, _ := c.Workers(ctx) // if the masters do not answer, the load says so
	var list []paths.Share
	for _, u := range client.SumShares(workers) {
		if u.Ignoring > 0 {
			u.Max = 100
		}
		list = append(list, paths.Share{Path: u.Path, Max: u.Max})
	}
	demand := paths.NewDemand(list)
	if demand == nil {
		return nil
	}
	for _, path := range roots {
		err := eachLoadable(ctx, c, path, func(context.Context, client.Info) error { return nil }, func(i client.Info) { demand.Add(i.Path, i.Length) })
		if err != nil {
			return err
		}
	}
	if err := demand.Check(liveQuota(workers)); err != nil {
		return faultf("load", roots[0], syscall.ENOSPC, "%v", err)
	}
	return nil
}

func liveQuota(workers []client.Worker) (bytes int64) {
	for _, w := range workers {
		for _, t := range w.Tiers {
			if w.Live {
				bytes += t.Quota
			}
		}
	}
	return bytes
}

// eachLoadable calls work in parallel for the files below a path that can be fetched, and then done for one at a time.
func eachLoadable(ctx context.Context, c cluster, path string, work func(context.Context, client.Info) error, done func(client.Info)) error {
	loadable := func(i client.Info) bool { return i.Symlink == "" && i.Length > 0 && i.Persistence == "PERSISTED" }
	err := inParallel(ctx, files(tree(ctx, c, path, client.StatOptions{}), path),
		func(ctx context.Context, i client.Info) error {
			if !loadable(i) {
				return nil
			}
			return work(ctx, i)
		},
		func(i client.Info, err error) error {
			switch {
			case isNotExist(err): // it was removed meanwhile
				return nil
			case err == nil && loadable(i):
				done(i)
			}
			return err
		})
	if isNotExist(err) {
		return nil
	}
	return err
}
