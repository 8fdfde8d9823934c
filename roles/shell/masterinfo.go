package shell

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
)

func masterInfoVerb() verb {
	return verb{
		name: "masterInfo", summary: "print the leading master and all masters",
		about:    "Any master can answer, not only the leader. The command waits up to 30 seconds for masters that are starting.",
		examples: []string{"goosefs fs masterInfo"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			c, state, err := s.awaitMasters(ctx)
			if c == nil {
				return err
			}
			if err != nil {
				s.report(faultf("masterInfo", "/", syscall.EHOSTUNREACH, "Failed to find all master addresses"))
				return err
			}
			if state.Leader == "" {
				// They may be electing one just now.
				waiting, cancel := context.WithTimeout(ctx, s.env.leaderWithin)
				defer cancel()
				state.Leader, err = c.Leader(waiting)
			}
			if err != nil {
				s.report(faultf("masterInfo", "/", syscall.EAGAIN, "Failed to find leader master"))
			} else if !s.wantsJSON() {
				s.printf("current leader master: %s\n", state.Leader)
			}
			var all []string
			for _, m := range state.Masters {
				all = append(all, m.Address)
			}
			if s.wantsJSON() {
				s.json(map[string]any{"leader": state.Leader, "masters": all})
				return s.result()
			}
			s.printf("All masters: [%s]\n", strings.Join(all, ", "))
			return s.result()
		},
	}
}

// startingWithin is how long masterInfo waits for masters that run, but have not formed their cluster yet.
const startingWithin = 30 * time.Second

// awaitMasters asks until a master answers. It waits briefly for masters that it has been told of, and longer for those that are starting, which
// listen for each other before they do for clients. The cluster is nil if it cannot be opened, as before this host has its certificate.
func (s *session) awaitMasters(ctx context.Context) (c cluster, state client.Cluster, err error) {
	for began := time.Now(); ; time.Sleep(s.env.leaderWithin / 20) {
		if c, err = s.cluster(); err == nil {
			state, err = c.Cluster(ctx)
		}
		cfg, bad := s.conf()
		if err == nil || bad != nil || ctx.Err() != nil || errors.Is(err, syscall.ENOKEY) {
			return c, state, err
		}
		local := cfg.IsDetected("goosefs.master.rpc.addresses")
		if time.Since(began) < s.env.leaderWithin && (local || c != nil && cfg.NamesCluster()) {
			continue
		}
		starting := s.env.listens != nil && slices.ContainsFunc(cfg.JournalAddresses(), s.env.listens) && !slices.ContainsFunc(cfg.MasterAddresses(), s.env.listens)
		if !starting || !local && !cfg.NamesCluster() || time.Since(began) > min(startingWithin, cfg.Duration("goosefs.user.rpc.retry.max.duration")) {
			return c, state, err
		}
	}
}
