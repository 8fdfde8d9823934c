package roles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
)

// askDroppedWithin bounds how long the mount of a cluster waits for the masters when it ends. They keep the reports.
const askDroppedWithin = 5 * time.Second

// checkDropped fails if the masters have reports of dropped writes, and names the files by their paths below the mount point.
func (s *sourceMount) checkDropped(ctx context.Context, masters *client.FS, q wire.DroppedQuery) error {
	files, err := masters.Dropped(ctx, q)
	if err != nil {
		return fmt.Errorf("cannot tell whether writes were dropped: %w", err)
	}
	return droppedError(files, s.root, s.Point)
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
func (s *sourceMount) recordDroppedInCluster(cfg *conf.Conf, ended error) error {
	if !s.Writable || s.folder.Record.Dev == "" {
		return ended
	}
	files, err := askDropped(cfg, s.root, s.Point)
	if err != nil {
		s.say("warning: cannot tell whether writes were dropped: %v", err)
	}
	err = errors.Join(ended, droppedError(files, s.root, s.Point))
	if err != nil {
		s.folder.Record.Failure = err.Error()
		s.save()
	}
	return err
}

// askDropped asks a cluster for the reports of this host's mount at a point.
func askDropped(cfg *conf.Conf, root, point string) (wire.DroppedFiles, error) {
	o, err := clientConfig(cfg, logger(cfg, io.Discard))
	if err != nil {
		return nil, err
	}
	masters, err := client.New(o)
	if err != nil {
		return nil, err
	}
	defer masters.Close()
	ctx, stop := context.WithTimeout(context.Background(), askDroppedWithin)
	defer stop()
	return masters.Dropped(ctx, wire.DroppedQuery{Path: root, Point: point})
}
