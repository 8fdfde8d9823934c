package shell

import (
	"cmp"
	"context"

	"goosefs/internal/client"
)

func reportClients(ctx context.Context, s *session, c cluster) error {
	sessions, err := c.MountSessions(ctx)
	if err != nil {
		return err
	}
	if s.wantsJSON() {
		return objects(s, sessions, func(m client.MountSession) map[string]any {
			return map[string]any{"host": m.Host, "mountPoint": m.Point, "release": m.Release, "connected": m.Connected, "openFiles": m.OpenFiles}
		})
	}
	s.printf("FUSE mounts: %d\n", len(sessions))
	rows := [][]string{{"Host", "Mount point", "Release", "Open files", "State"}}
	for _, m := range sessions {
		state := "connected"
		if !m.Connected {
			state = "away"
		}
		rows = append(rows, []string{shown(m.Host), shown(cmp.Or(m.Point, "-")), shown(cmp.Or(m.Release, "-")), commas(m.OpenFiles), state})
	}
	if len(sessions) > 0 {
		s.printColumns(rows, make([]int, len(rows[0])))
	}
	return nil
}
