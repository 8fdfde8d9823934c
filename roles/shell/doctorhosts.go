package shell

import (
	"context"
	"errors"
	"slices"
	"time"

	"goosefs/internal/host/hostcheck"
)

// checkHosts looks at this host, and has masters and workers look at theirs.
func checkHosts(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	cfg, err := s.conf()
	if err != nil {
		return false, err
	}
	name, err := s.env.hostname()
	if err != nil {
		return false, err
	}
	list, err := s.examined(ctx, c)
	if err != nil {
		return false, err
	}
	sent := time.Now()
	here := hostcheck.Answer{Facts: s.env.host(ctx, cfg, name), Sent: sent, Received: time.Now()}
	here.Folders = nil // those of processes that need not run here
	answers := []hostcheck.Answer{here}
	for _, p := range list {
		sent := time.Now()
		facts, failed := factsOf(ctx, c, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		answers = append(answers, hostcheck.Answer{Facts: facts, Sent: sent, Received: time.Now()})
	}
	return s.printHostFindings(hostFindings(answers)), err
}

// hostFindings are what is wrong with hosts, each once. The first answer is that of the host that asks: only there is it of
// interest whether files can be mounted, and how fast the mount is.
func hostFindings(answers []hostcheck.Answer) (found []hostcheck.Finding) {
	seen := make(map[hostcheck.Finding]bool)
	add := func(list []hostcheck.Finding) {
		for _, f := range list {
			if !seen[f] {
				seen[f] = true
				found = append(found, f)
			}
		}
	}
	for i, a := range answers {
		add(slices.DeleteFunc(a.Findings(), func(f hostcheck.Finding) bool {
			return i > 0 && (f.Check == hostcheck.CheckFuse || f.Check == hostcheck.CheckKernel)
		}))
	}
	add(hostcheck.Clocks(answers))
	return found
}

func (s *session) printHostFindings(found []hostcheck.Finding) (healthy bool) {
	healthy = true
	for _, f := range found {
		s.finding("hosts", f.Host, f.Problem, f.Remedy, f.Hint)
		healthy = healthy && f.Hint
	}
	if len(found) == 0 {
		s.allWell("All hosts are in working state.")
	}
	return healthy
}
