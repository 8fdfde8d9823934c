package roles

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"goosefs/client"
	"goosefs/internal/queue"
)

// queueDir is where the mount of a cluster without other hosts syncs its changes. That is the disk of the master's journal.
func (s *sourceMount) queueDir() string { return filepath.Join(s.folder.Dir, "queue") }

// replayQueue gives the master the changes that a killed process has acknowledged. It is called before the mount begins, whether that is
// writable or not, and when it has ended. Changes that have to be parked make the end of the mount fail.
func (s *sourceMount) replayQueue(ctx context.Context, masters *client.FS) error {
	if _, _, inCluster := s.Cluster(); inCluster {
		return nil
	}
	err := queue.Replay(ctx, masters, queue.Options{Dir: s.queueDir(), Parked: func(p queue.Parked) {
		s.say("warning: %s", p)
		s.parked = errors.Join(s.parked, errors.New(p.String()))
	}})
	if err != nil {
		return fmt.Errorf("cannot apply the changes that an earlier mount has left in %s: %w", s.queueDir(), err)
	}
	return nil
}
