package fuse

import (
	"context"
	"time"
)

// lostAfter is how long the kernel may take to say that it has forgotten a node.
const lostAfter = time.Minute

// succeed is for a view that is not the first one of its mount. What the kernel was told may have changed while nobody served the
// mount. And for some nodes no FORGET will come: the process was killed that had read it, or that had not yet sent the answer in which
// the kernel would have learned of the node.
func (m *view) succeed(ctx context.Context) {
	began := time.Now()
	unknown := m.notifyAll(false)
	m.notifyAll(true)
	m.log.Info("took over the mount", "at", m.at.point, "process", m.handles.process, "took", time.Since(began))
	select {
	case <-ctx.Done():
		return
	case <-time.After(lostAfter):
	}
	for _, node := range unknown {
		if known, ok := m.nodes.get(node); ok && !m.notifier.attributes(node, known.kind) && m.nodes.lost(node) {
			m.forgotten(node)
		}
	}
}
