package roles

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/roles/shell"
	"goosefs/ufs/frozen"
)

// mayUseImage reports whether an image could do all that is asked of the mount. Options are for FUSE, and a service manager keeps only that.
func (s *sourceMount) mayUseImage() bool {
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
func (s *sourceMount) makeImage(ctx context.Context, masters *client.FS) (at string, err error) {
	mounts, err := masters.Mounts(ctx)
	for _, m := range mounts {
		switch {
		case path.Dir(m.Path) == frozen.Dir: // its contents come back from the cached files
			err = errors.Join(err, masters.Unmount(ctx, m.Path))
		case m.Path == s.root && s.mayUseImage():
			if of := frozen.SnapshotOf(m.UFS, m.Options); wantsImage(of, cmp.Or(s.Size, s.folder.Size())) {
				at = frozen.Dir + "/" + of.StateName(path.Base(m.Path))
			}
		}
	}
	if err != nil || at == "" {
		return "", err
	}
	return at, shell.FreezeForHost(ctx, masters, s.root, at, slices.Contains(s.Fuse, "allow_other"))
}

// holdImage mounts the image, and returns when the mount has ended. mounted is false if this host cannot do that.
func (s *sourceMount) holdImage(ctx context.Context, e Env, ready func()) (mounted bool, err error) {
	cfg, err := e.load(conf.RoleFuse, io.Discard)
	if err != nil {
		return false, err
	}
	log := logger(cfg, os.Stderr)
	ctx, _, end := e.stopSignals(ctx)
	defer end()
	image, err := withClient(ctx, cfg, log, func(fs *client.FS) (service, error) {
		m, err := fuse.MountFrozen(ctx, fuse.FromClient(fs), s.Point, mountOptions(cfg, log, s.image, nil))
		if err != nil {
			return service{}, err
		}
		return service{stop: func() error {
			defer fs.Close()
			return errors.Join(m.Unmount(context.Background()), m.Wait())
		}, ended: m.Ended()}, nil
	})
	if err != nil {
		return false, err
	}
	if err = s.folder.Mounted(false); err == nil {
		ready()
		s.followImage(ctx, image.ended)
	}
	s.folder.Record.Stopping = true
	if s.save(); context.Cause(ctx) == errClusterFailed {
		return true, errClusterFailed
	}
	return true, errors.Join(err, image.stop())
}

// followImage keeps the folder's record up to date until the mount is to end. An image is mounted anew once its contents are cached.
func (s *sourceMount) followImage(ctx context.Context, ended <-chan struct{}) {
	for tick := time.Tick(time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-ended:
			return
		case <-tick:
		}
		at, _, _ := proc.MountAt(s.Point)
		if image, _ := fuse.IsImage(at); image && at.Dev != s.folder.Record.Dev {
			s.folder.Record.Dev = at.Dev
			s.save()
		}
	}
}
