package master

import (
	"context"
	"errors"
	"fmt"

	"goosefs/internal/retry"
)

// Ready says why this master does not do its part: it knows no leader, leads and cannot answer for the namespace yet, or lacks
// changes that a majority has agreed on.
func (m *Master) Ready(ctx context.Context) error {
	if m.fenced.Load() {
		return errors.New("this master is fenced: its cluster was recovered without it")
	}
	if !m.core.Quorum.Joined() {
		return errors.New("this master looks for its cluster: a majority of the masters is not there yet")
	}
	status := m.core.Raft.Status()
	switch {
	case m.core.Quorum.Removed():
		return errors.New("this master was removed from its cluster")
	case status.Leader == 0:
		return errors.New("no master leads")
	}
	if status.Leader == m.core.Identity.ID {
		if _, err := m.core.Leads(); err != nil {
			return errors.New("this master has begun to lead, and cannot answer yet")
		}
	}
	for {
		applied := m.core.Store.Stats().Applied
		if applied >= status.Commit {
			return nil
		}
		if !retry.For(ctx, m.options.Heartbeat/10) {
			return fmt.Errorf("this master catches up: it has applied entry %d of %d", applied, status.Commit)
		}
	}
}

// Leader is where clients find the leading master, as far as this one knows.
func (m *Master) Leader(context.Context) string {
	if !m.core.Quorum.Joined() {
		return ""
	}
	return m.core.LeaderAddress()
}
