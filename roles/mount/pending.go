package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"
	"time"

	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/roles/daemon"
	"goosefs/roles/local"
)

// flushSource waits for the pending changes of the mount that runs in a folder.
func flushSource(ctx context.Context, dir string, say func(format string, args ...any)) error {
	masters, err := OpenFolder(daemon.Env{}, dir)
	if err != nil {
		return err
	}
	defer masters.Close()
	if err := masters.Drain(ctx, "/", local.FailingFor, client.ProgressLines(say)); err != nil {
		return err
	}
	warning, err := UnstoredWarning(ctx, masters)
	if warning != "" {
		say("%s", warning)
	}
	if err != nil {
		return err
	}
	files, err := masters.Dropped(ctx, wire.DroppedQuery{Path: "/"})
	return cmp.Or(err, droppedError(files, "/", ""))
}

// UnstoredWarning says what the source of a mount cannot hold; it is empty if the source has all.
func UnstoredWarning(ctx context.Context, masters *client.FS) (string, error) {
	lacking, err := masters.Unstored(ctx, "/")
	return describeUnstored(lacking), err
}

// describeUnstored returns a warning for each kind of entry that a source lacks, one on a line.
func describeUnstored(lacking client.Unstored) string {
	var lines []string
	if only := lacking.CacheOnly; only.Files > 0 {
		lines = append(lines, fmt.Sprintf("warning: the source lacks %s with the write type MUST_CACHE, such as %q; the mount's folder has the only copy",
			daemon.Counted(int(only.Files), "file"), only.Example))
	}
	if lacking.String() != "" {
		lines = append(lines, fmt.Sprintf("warning: the source lacks %s; other hosts will not see them", lacking))
	}
	return strings.Join(lines, "\n")
}

// queueDir is where the mount of a cluster without other hosts syncs its changes. That is the disk of the master's journal.
func (s *Server) queueDir() string { return filepath.Join(s.Folder.Dir, "queue") }

// ReplayQueue gives the master the changes that a killed process has acknowledged. It is called before the mount begins, whether that is
// writable or not, and when it has ended.
func (s *Server) ReplayQueue(ctx context.Context, masters *client.FS) error {
	if _, _, inCluster := s.Cluster(); inCluster {
		return nil
	}
	err := queue.Replay(ctx, masters, queue.Options{Dir: s.queueDir()})
	if err != nil {
		return fmt.Errorf("cannot apply the changes that an earlier mount has left in %s: %w", s.queueDir(), err)
	}
	return nil
}

// Parked fails while the queue's folder has parked changes whose loss no user has accepted. A mount reports them to the master too, but a
// job may have no mount.
func (s *Server) Parked() (err error) {
	for _, p := range wire.Unaccepted(s.queueDir()) {
		err = errors.Join(err, fmt.Errorf("%w\nTake what you need from that folder, and remove it", p))
	}
	return err
}

// askDroppedWithin bounds how long the mount of a cluster waits for the masters when it ends. They keep the reports.
const askDroppedWithin = 5 * time.Second

// CheckDropped fails if the masters have reports of dropped writes, and names the files by their paths below the mount point.
func (s *Server) CheckDropped(ctx context.Context, masters *client.FS, q wire.DroppedQuery) error {
	files, err := masters.Dropped(ctx, q)
	if err != nil {
		return fmt.Errorf("cannot tell whether writes were dropped: %w", err)
	}
	return droppedError(files, s.Root, s.Point)
}

// droppedError is nil without files. point, which may be empty, shows the directory root.
func droppedError(files wire.DroppedFiles, root, point string) error {
	if len(files) == 0 {
		return nil
	}
	for i, f := range files {
		if f.Path != "" && point != "" {
			files[i].Path = path.Join(point, strings.TrimPrefix(f.Path, root))
		}
	}
	return fmt.Errorf("%s\nRemove the cause, and write the files again", files)
}

// recordDroppedInCluster is for the mount of a cluster that has ended with an error, or nil. It also fails if that mount has dropped writes,
// and tells umount of both.
func (s *Server) recordDroppedInCluster(cfg *conf.Conf, ended error) error {
	if !s.Writable || s.Folder.Record.Dev == "" {
		return ended
	}
	files, err := askDropped(cfg, s.Root, s.Point)
	if err != nil {
		s.Say("warning: cannot tell whether writes were dropped: %v", err)
	}
	err = errors.Join(ended, droppedError(files, s.Root, s.Point))
	if err != nil {
		s.Folder.Record.Failure = err.Error()
		s.Save()
	}
	return err
}

// askDropped asks a cluster for the reports of this host's mount at a point.
func askDropped(cfg *conf.Conf, root, point string) (wire.DroppedFiles, error) {
	masters, err := daemon.NewClient(cfg, io.Discard)
	if err != nil {
		return nil, err
	}
	defer masters.Close()
	ctx, stop := context.WithTimeout(context.Background(), askDroppedWithin)
	defer stop()
	return masters.Dropped(ctx, wire.DroppedQuery{Path: root, Point: point})
}
