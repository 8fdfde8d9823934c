package master

import (
	"context"

	"goosefs/internal/retry"
)

// AwaitService returns when this master does its part: it leads and answers for the namespace, or follows a leader. It fails
// when ctx ends.
func (m *Master) AwaitService(ctx context.Context) error {
	for !m.serves() {
		if !retry.For(ctx, m.options.Heartbeat) {
			return ctx.Err()
		}
	}
	return nil
}

func (m *Master) serves() bool {
	if !m.core.Quorum.Joined() {
		return false
	}
	if role, _ := m.core.Raft.Watch(); role.Leader != m.core.Identity.ID {
		return role.Leader != 0
	}
	_, err := m.core.Leads()
	return err == nil
}

// Alive goes through what everything else waits for, the log and the namespace, and returns unless one of them is stuck.
func (m *Master) Alive() {
	if m.core.Quorum.Joined() {
		m.core.Raft.Status()
		rootReady(m.core)
	}
}
