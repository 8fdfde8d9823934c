package shell

import (
	"context"
	"net"
)

func leaderVerb() verb {
	return verb{
		name: "leader", summary: "print the host of the leading master",
		examples: []string{"goosefs fs leader"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			leader, err := c.Leader(ctx)
			if stops(err) {
				return err
			}
			if err != nil {
				s.report(err)
				s.report(faultf("leader", "/", errnoOf(err), "Failed to get the leader master."))
				return s.result()
			}
			if s.wantsJSON() {
				return s.json(map[string]string{"leader": leader})
			}
			return s.printf("%s\n", hostOf(leader))
		},
	}
}

// hostOf is the host of host:port.
func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}
