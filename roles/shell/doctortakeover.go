package shell

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"goosefs/internal/client"
)

// printTakeovers names the mounts of this host that the installed program could not take over, and reports whether there are none.
// Of other hosts it only knows the releases. Those differ during each upgrade, so they get a hint.
func (s *session) printTakeovers(ctx context.Context, c cluster) (healthy bool, err error) {
	mounts, err := c.MountSessions(ctx)
	unlisted := errors.Is(err, fs.ErrPermission)
	if err != nil && !unlisted {
		return false, err
	}
	healthy = true
	if s.env.fallbacks != nil {
		for _, f := range s.env.fallbacks() {
			ofCluster := slices.ContainsFunc(mounts, func(m client.MountSession) bool { return m.Point == f.Point })
			if ofCluster || unlisted {
				healthy = false
				s.finding("clients", "", fmt.Sprintf("The takeover of the mount at %s on this host failed: the earlier program serves it again.", shown(f.Point)),
					fmt.Sprintf("The mount's log has the cause. Correct that and run kill -TERM %d, or unmount and mount again.", f.PID), false)
			}
		}
	}
	if len(mounts) == 0 {
		return healthy, nil
	}
	leader, _ := leading(ctx, c) // the check of the masters reports a failure
	for _, problem := range otherReleases(mounts, leader.Release) {
		s.finding("clients", "", problem, "To upgrade a mount, install the program on its host and run pkill -TERM -f 'goosefs serve-mount' there; "+
			"before Linux 6.9, stop its programs first. If you have, the takeover failed: see the mount's log.", true)
	}
	return healthy, nil
}

// otherReleases returns a sentence for each release, other than the leader's, that connected mounts run.
func otherReleases(mounts []client.MountSession, leader string) (problems []string) {
	const named = 5
	places := map[string][]string{}
	for _, m := range mounts {
		if m.Connected && leader != "" && m.Release != "" && m.Release != leader {
			places[m.Release] = append(places[m.Release], shown(m.Host+":"+m.Point))
		}
	}
	for _, release := range slices.Sorted(maps.Keys(places)) {
		list := places[release]
		if len(list) > named {
			list = append(list[:named], fmt.Sprintf("and %d more", len(list)-named))
		}
		problems = append(problems, fmt.Sprintf("The leading master runs %s, but these mounts run %s: %s.",
			shown(leader), shown(release), strings.Join(list, ", ")))
	}
	return problems
}
