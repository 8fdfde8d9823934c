package shell

import (
	"context"
	"strings"
	"syscall"
	"time"
)

func masterInfoVerb() verb {
	return verb{
		name: "masterInfo", summary: "print the leading master and all masters",
		about:    "Any master can answer, not only the leader.",
		examples: []string{"goosefs fs masterInfo"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			state, err := c.Cluster(ctx)
			for began := time.Now(); err != nil && ctx.Err() == nil && time.Since(began) < s.env.leaderWithin && s.namesCluster(); { // they may be starting
				time.Sleep(s.env.leaderWithin / 20)
				state, err = c.Cluster(ctx)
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
