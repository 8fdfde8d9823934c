package shell

import (
	"context"
	"fmt"
	"slices"

	"goosefs/internal/client"

	"golang.org/x/sync/errgroup"
)

// checkup is what the checks of one run of doctor share.
type checkup struct {
	health *client.Health  // once asked for
	skip   map[string]bool // addresses of processes that do not answer, and have been named for that
}

func (c *checkup) leaveOut(address string) {
	if c.skip == nil {
		c.skip = make(map[string]bool)
	}
	c.skip[address] = true
}

// printFaults prints the leader's faults of some kinds, and reports whether there are none.
func (s *session) printFaults(ctx context.Context, c cluster, category string, kinds ...string) (healthy bool, err error) {
	probe := category == "sources"
	if s.checkup.health == nil || probe {
		h, err := c.Health(ctx, probe)
		if err != nil {
			return false, err
		}
		s.checkup.health = &h
	}
	healthy = true
	for _, f := range s.checkup.health.Faults {
		if slices.Contains(kinds, f.Kind) {
			hint := f.Kind == "costly_refresh"
			s.finding(category, "", f.Problem, f.Remedy, hint)
			healthy = healthy && hint
		}
	}
	return healthy, nil
}

func checkSources(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	if healthy, err = s.printFaults(ctx, c, "sources", "source", "costly_refresh"); !healthy {
		return false, err
	}
	return true, s.allWell("No source is known to fail.")
}

func checkClients(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	if healthy, err = s.printFaults(ctx, c, "clients", "proxy", "slow_mount"); err != nil {
		return false, err
	}
	if upgraded, err := s.printTakeovers(ctx, c); !upgraded || !healthy {
		return false, err
	}
	return true, s.allWell("No proxy or mount is known to be at fault.")
}

// reachAtOnce is how many workers doctor calls at the same time.
const reachAtOnce = 32

// printUnreachable names the workers that report to the masters, but do not answer this host. It reports whether there are none.
func (s *session) printUnreachable(ctx context.Context, c cluster, live []client.Worker) (healthy bool) {
	failures := make([]error, len(live))
	var calls errgroup.Group
	calls.SetLimit(reachAtOnce)
	for i, w := range live {
		if !mayNotAnswer(w) {
			calls.Go(func() error {
				_, failures[i] = c.Process(ctx, addressOf(w))
				return nil
			})
		}
	}
	_ = calls.Wait()
	healthy = true
	for i, err := range failures {
		if at := addressOf(live[i]); err != nil && ctx.Err() == nil {
			s.checkup.leaveOut(at)
			healthy = false
			s.finding("workers", "", fmt.Sprintf("Worker %s does not answer this host, though the masters list it as live: %v.", at, err),
				"Check whether its process is stopped, and the network between the two hosts, in both directions.", false)
		}
	}
	return healthy
}

// mayNotAnswer reports whether a worker has a fault that doctor names, and that may keep it from describing its host.
func mayNotAnswer(w client.Worker) bool {
	return w.Silent || slices.ContainsFunc(w.Disks, func(d client.DiskFault) bool { return d.State == "hung" })
}

// examined are the processes that doctor asks about themselves.
func (s *session) examined(ctx context.Context, c cluster) ([]process, error) {
	list, err := allMasters(ctx, c)
	if err != nil {
		return nil, err
	}
	workers, err := c.Workers(ctx)
	for _, w := range workers {
		if w.Live && !mayNotAnswer(w) {
			list = append(list, process{"worker", addressOf(w)})
		}
	}
	return slices.DeleteFunc(list, func(p process) bool { return s.checkup.skip[p.address] }), err
}
