package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/roles/daemon"
	"goosefs/roles/shell"
	"goosefs/ufs/frozen"
)

// shownSnapshot is what a mount shows of a snapshot.
type shownSnapshot struct {
	root  string // in the namespace
	image string // the path of the frozen state that shows the same; empty: there is none
}

// findSnapshot looks up the snapshot of a name among the mounts. dir is empty or /, for all of it, or else a directory of its tree.
func findSnapshot(mounts []client.MountPoint, name, dir string) (s shownSnapshot, err error) {
	if s.root, err = frozen.SnapshotPath(name); err != nil {
		return s, err
	}
	i := slices.IndexFunc(mounts, func(m client.MountPoint) bool { return m.Path == s.root && frozen.IsSnapshot(m.UFS) })
	switch {
	case i < 0:
		return s, fmt.Errorf("there is no snapshot %s: goosefs snapshot ls lists those that there are", name)
	case !mounts[i].ReadOnly:
		return s, fmt.Errorf("the snapshot %s is incomplete", name)
	}
	of := frozen.SnapshotOf(mounts[i].UFS, mounts[i].Options)
	if dir = path.Clean("/" + dir); dir != "/" && dir != of.Tree {
		rel, inside := strings.CutPrefix(dir, strings.TrimSuffix(of.Tree, "/")+"/")
		if !inside {
			return s, fmt.Errorf("the snapshot %s is of %s, and %s is not in that", name, of.Tree, dir)
		}
		return shownSnapshot{root: s.root + "/" + rel}, nil
	}
	image := frozen.Dir + "/" + of.StateName(name)
	if slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == image }) {
		s.image = image
	}
	return s, nil
}

// askForSnapshot is findSnapshot in the cluster of a configuration.
func askForSnapshot(ctx context.Context, cfg *conf.Conf, name, dir string) (shownSnapshot, error) {
	return withClient(ctx, cfg, slog.New(slog.DiscardHandler), func(fs *client.FS) (shownSnapshot, error) {
		defer fs.Close()
		mounts, err := fs.Mounts(ctx)
		if err != nil {
			return shownSnapshot{}, err
		}
		return findSnapshot(mounts, name, dir)
	})
}

// mount mounts the image if this host can, and the snapshot through FUSE if not.
func (s shownSnapshot) mount(ctx context.Context, fs *client.FS, mountpoint string, o fuse.Options) (*fuse.Mounted, error) {
	o.Root = s.image
	m, err := fuse.MountFrozen(ctx, fuse.FromClient(fs), mountpoint, o)
	if err == nil || ctx.Err() != nil {
		return m, err
	}
	o.Root = s.root
	o.Log.Warn("mounting the snapshot through FUSE, because its image cannot be mounted", "path", o.Root, "reason", err)
	return fuse.Mount(ctx, fuse.FromClient(fs), mountpoint, o)
}

// keptSnapshots is how many earlier snapshots the cluster of a mount keeps. Their cached files serve later ones.
const keptSnapshots = 30

// PrepareSnapshot gives the cluster of a mount the snapshot that is asked for, and perhaps its image.
func (s *Server) PrepareSnapshot(ctx context.Context, masters *client.FS) error {
	mounts, err := masters.Mounts(ctx)
	mounts = slices.DeleteFunc(mounts, func(m client.MountPoint) bool {
		return path.Dir(m.Path) != frozen.SnapshotDir || path.Base(m.Path) == s.Snapshot
	})
	slices.SortFunc(mounts, func(a, b client.MountPoint) int { return cmp.Compare(b.ID, a.ID) })
	for i, m := range mounts {
		if err == nil && (i >= keptSnapshots || !m.ReadOnly) {
			err = masters.Unmount(ctx, m.Path)
		}
	}
	if err == nil && s.Snapshot != "" {
		s.Root, err = s.importSnapshot(ctx, masters)
	} else if err == nil {
		s.Root, err = s.snapshotPast(ctx, masters)
	}
	if err != nil {
		return err
	}
	if image, err := s.makeImage(ctx, masters); err != nil {
		s.Say("mounting through FUSE, because the snapshot's image cannot be made: %v", err)
	} else {
		s.Image = image
	}
	return nil
}

// snapshotPast gives the cluster of a mount the snapshot of the instant that is asked for, and returns its path.
func (s *Server) snapshotPast(ctx context.Context, masters *client.FS) (string, error) {
	name := fmt.Sprint("at-", s.At.UnixMilli())
	at := frozen.SnapshotDir + "/" + name
	made, err := masters.CreateSnapshot(ctx, "/", name, client.SnapshotOptions{At: s.At})
	if err != nil && !errors.Is(err, syscall.EEXIST) { // as after an earlier mount of that instant
		return "", err
	}
	s.Say("the mount shows the bucket at %s; versions that a lifecycle rule has removed cannot be seen", conf.FormatInstant(s.At))
	s.Say("a file that another program was still uploading in parts can show as finished, since Amazon dates it by the start of its upload")
	s.warnOfVersions(made.GetUnversioned())
	for _, flaw := range made.GetFlaws() {
		s.Say("warning: %s", flaw)
	}
	return at, nil
}

func (s *Server) warnOfVersions(whyNot string) {
	if whyNot != "" {
		s.NoImage = true // in which they would take their neighbors away
		s.Say("warning: files that have changed since cannot be read: %s", whyNot)
	}
}

// importSnapshot gives the cluster of a mount the snapshot whose list its source has now, and returns its path.
func (s *Server) importSnapshot(ctx context.Context, masters *client.FS) (string, error) {
	at, err := frozen.SnapshotPath(s.Snapshot)
	if err != nil {
		return "", err
	}
	made, err := masters.CreateSnapshot(ctx, "/", s.Snapshot, client.SnapshotOptions{Stored: true})
	if errors.Is(err, syscall.EEXIST) || errors.Is(err, syscall.EBUSY) { // an earlier mount has read another list
		if masters.Unmount(ctx, at) == nil {
			made, err = masters.CreateSnapshot(ctx, "/", s.Snapshot, client.SnapshotOptions{Stored: true})
		}
	}
	if err != nil && !errors.Is(err, syscall.EIO) {
		return "", err
	}
	s.warnOfVersions(made.GetUnversioned())
	mounts, failed := masters.Mounts(ctx)
	if failed == nil {
		_, failed = findSnapshot(mounts, s.Snapshot, "/")
	}
	switch {
	case failed != nil && err != nil:
		return "", err
	case err != nil:
		s.Say("warning: the list of the snapshot cannot be read, so the mount has the one that it read last: %v", err)
	}
	for _, m := range mounts {
		if m.Path != at {
			continue
		}
		if flaws := frozen.SnapshotOf(m.UFS, m.Options).Flaws; flaws > 0 {
			s.Say("warning: the snapshot is not one moment of its directory: %s", daemon.Counted(int(flaws), "path")+" differed when it was made")
		}
	}
	return at, failed
}

// mayUseImage reports whether an image could do all that is asked of the mount. Options are for FUSE, and a service manager keeps only that.
func (s *Server) mayUseImage() bool {
	return !s.NoImage && !isHanded(s.Point) && os.Geteuid() == 0 && os.Getenv("NOTIFY_SOCKET") == "" &&
		!slices.ContainsFunc(s.Fuse, func(option string) bool { return option != "ro" && option != "allow_other" })
}

// wantsImage reports whether a snapshot has many small files, and the cache has room for them beside their image. In an image, a file that
// the source has lost also takes its neighbors away, so the source has to keep versions.
func wantsImage(of frozen.Snapshot, cacheSize int64) bool {
	const leastFiles, mostMeanSize = 1000, 512 << 10
	return of.Files >= leastFiles && of.Bytes/of.Files <= mostMeanSize && of.Unversioned == 0 && 3*(of.Bytes+of.Files*frozen.Block) <= cacheSize
}

// makeImage gives the mount's cluster the image of the snapshot that it shows, in place of others, and returns its path; "" if FUSE is better.
func (s *Server) makeImage(ctx context.Context, masters *client.FS) (at string, err error) {
	mounts, err := masters.Mounts(ctx)
	for _, m := range mounts {
		switch {
		case path.Dir(m.Path) == frozen.Dir: // its contents come back from the cached files
			err = errors.Join(err, masters.Unmount(ctx, m.Path))
		case m.Path == s.Root && s.mayUseImage():
			if of := frozen.SnapshotOf(m.UFS, m.Options); wantsImage(of, cmp.Or(s.Size, s.Folder.Size())) {
				at = frozen.Dir + "/" + of.StateName(path.Base(m.Path))
			}
		}
	}
	if err != nil || at == "" {
		return "", err
	}
	return at, shell.FreezeForHost(ctx, masters, s.Root, at, slices.Contains(s.Fuse, "allow_other"))
}

// holdImage mounts the image, and returns when the mount has ended. mounted is false if this host cannot do that.
func (s *Server) holdImage(ctx context.Context, e daemon.Env, ready func()) (mounted bool, err error) {
	cfg, err := e.Load(conf.RoleFuse, io.Discard)
	if err != nil {
		return false, err
	}
	log := daemon.Logger(cfg, os.Stderr)
	ctx, _, end := e.StopSignals(ctx)
	defer end()
	image, err := withClient(ctx, cfg, log, func(fs *client.FS) (daemon.Service, error) {
		m, err := fuse.MountFrozen(ctx, fuse.FromClient(fs), s.Point, mountOptions(cfg, log, s.Image, nil))
		if err != nil {
			return daemon.Service{}, err
		}
		return daemon.Service{Stop: func() error {
			defer fs.Close()
			return errors.Join(m.Unmount(context.Background()), m.Wait())
		}, Ended: m.Ended()}, nil
	})
	if err != nil {
		return false, err
	}
	if err = s.Folder.Mounted(false); err == nil {
		ready()
		s.followImage(ctx, image.Ended)
	}
	s.Folder.Record.Stopping = true
	if s.Save(); context.Cause(ctx) == errClusterFailed {
		return true, errClusterFailed
	}
	return true, errors.Join(err, image.Stop())
}

// followImage keeps the folder's record up to date until the mount is to end. An image is mounted anew once its contents are cached.
func (s *Server) followImage(ctx context.Context, ended <-chan struct{}) {
	for tick := time.Tick(time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-ended:
			return
		case <-tick:
		}
		at, _, _ := proc.MountAt(s.Point)
		if image, _ := fuse.IsImage(at); image && at.Dev != s.Folder.Record.Dev {
			s.Folder.Record.Dev = at.Dev
			s.Save()
		}
	}
}
