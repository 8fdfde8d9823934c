package master

import "context"

// AwaitService returns when this master does its part: it leads and answers for the namespace, or follows a leader. It fails
// when ctx ends.
func (m *Master) AwaitService(ctx context.Context) error {
	for !m.serves() {
		if !pause(ctx, m.options.Heartbeat) {
			return ctx.Err()
		}
	}
	return nil
}

func (m *Master) serves() bool {
	if !m.quorum.Joined() {
		return false
	}
	if role, _ := m.raft.Watch(); role.Leader != m.identity.ID {
		return role.Leader != 0
	}
	_, err := m.leads()
	return err == nil
}

// Alive goes through what everything else waits for, the log and the namespace, and returns unless one of them is stuck.
func (m *Master) Alive() {
	if m.quorum.Joined() {
		m.raft.Status()
		m.rootReady()
	}
}
