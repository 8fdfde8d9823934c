package roles

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// queueDir is where the mount of a cluster without other hosts syncs its changes. That is the disk of the master's journal.
func (s *sourceMount) queueDir() string { return filepath.Join(s.folder.Dir, "queue") }

// replayQueue gives the master the changes that a killed process has acknowledged. It is called before the mount begins, whether that is
// writable or not, and when it has ended.
func (s *sourceMount) replayQueue(ctx context.Context, masters *client.FS) error {
	if _, _, inCluster := s.Cluster(); inCluster {
		return nil
	}
	err := queue.Replay(ctx, masters, queue.Options{Dir: s.queueDir()})
	if err != nil {
		return fmt.Errorf("cannot apply the changes that an earlier mount has left in %s: %w", s.queueDir(), err)
	}
	return nil
}

// parked fails while the queue's folder has parked changes whose loss no user has accepted. A mount reports them to the master too, but a
// job may have no mount.
func (s *sourceMount) parked() (err error) {
	for _, p := range wire.Unaccepted(s.queueDir()) {
		err = errors.Join(err, fmt.Errorf("%w\nTake what you need from that folder, and remove it", p))
	}
	return err
}
