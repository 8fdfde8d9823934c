package shell

import (
	"context"
	"net"
	"slices"
	"strings"
)

// A process is a master or a worker that a command speaks to.
type process struct {
	kind    string // master or worker
	address string // host:port
}

func (p process) String() string { return p.kind + " " + p.address }

// processes are those that a target names: master (the leading one), masters, workers, all, a host, or host:port, and several of these
// with commas between them.
func (s *session) processes(ctx context.Context, c cluster, target string) (list []process, err error) {
	for _, word := range strings.Split(target, ",") {
		var found []process
		switch word {
		case "master":
			found, err = leadingMaster(ctx, c)
		case "masters":
			found, err = allMasters(ctx, c)
		case "workers":
			found, err = liveWorkers(ctx, c)
		case "all":
			if found, err = allMasters(ctx, c); err == nil {
				var workers []process
				workers, err = liveWorkers(ctx, c)
				found = append(found, workers...)
			}
		case "job_master", "job_workers":
			return nil, usagef("there is no %s: masters and workers do its work", word)
		default:
			if _, _, noPort := net.SplitHostPort(word); noPort == nil {
				found = []process{{"process", word}}
			} else {
				found, err = s.processesOn(ctx, c, word)
			}
		}
		if err != nil {
			return nil, err
		}
		for _, p := range found {
			if !slices.ContainsFunc(list, func(x process) bool { return x.address == p.address }) {
				list = append(list, p)
			}
		}
	}
	return list, nil
}

// processesOn returns the master and the live workers of a host.
func (s *session) processesOn(ctx context.Context, c cluster, host string) ([]process, error) {
	list, err := allMasters(ctx, c)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(p process) bool { return !strings.EqualFold(hostOf(p.address), host) })
	workers, err := c.Workers(ctx)
	live, _ := byLife(workers)
	listed := s.workerName(host, live)
	for _, w := range live {
		if w.Host == listed {
			list = append(list, process{"worker", addressOf(w)})
		}
	}
	if err == nil && len(list) == 0 {
		err = usagef("there is no target %q; use master, masters, workers, all, the HOST of a master or live worker, or HOST:PORT", host)
	}
	return list, err
}

func leadingMaster(ctx context.Context, c cluster) ([]process, error) {
	leader, err := c.Leader(ctx)
	return []process{{"master", leader}}, err
}

func allMasters(ctx context.Context, c cluster) (list []process, err error) {
	state, err := c.Cluster(ctx)
	for _, m := range state.Masters {
		list = append(list, process{"master", m.Address})
	}
	return list, err
}

func liveWorkers(ctx context.Context, c cluster) (list []process, err error) {
	workers, err := c.Workers(ctx)
	live, _ := byLife(workers)
	for _, w := range live {
		list = append(list, process{"worker", addressOf(w)})
	}
	return list, err
}
