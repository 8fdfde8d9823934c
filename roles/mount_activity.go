package roles

import (
	"context"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/client/activity"
)

// serveActivity answers goosefs top and goosefs trace until ctx ends.
func serveActivity(ctx context.Context, fs *client.FS, m *fuse.Mounted) {
	hub, device := m.Activity()
	if device == "" {
		return
	}
	activity.Serve(ctx, device, hub, func(ctx context.Context) activity.State {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		stats := m.Stats()
		state := activity.State{Passed: stats.Passed, Open: stats.Open}
		workers, err := fs.Workers(ctx)
		for _, w := range workers {
			if state.Fetched, state.Evicted = state.Fetched+w.FromUFS, state.Evicted+w.Evicted; w.Live {
				state.Fetches += w.Fetches
			}
		}
		var backlog client.Backlog
		if err == nil {
			backlog, err = fs.Backlog(ctx, "/", 0)
		}
		if state.Pending, state.PendingBytes = backlog.Total().Changes, backlog.Total().Bytes; err != nil {
			state.Problem = activity.Text(err.Error())
		}
		return state
	})
}
