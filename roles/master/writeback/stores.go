package writeback

import (
	"context"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"
)

// stores is what all parts of a [Log] stand on: its options, its leadership, and the way to the under file system of each mount.
type stores struct {
	Options
	ctx     context.Context // of the leadership
	running sync.WaitGroup  // the goroutines that [Log.Run] waits for

	firstUses struct {
		sync.Mutex
		byMount map[int64]firstUse // of stores that list late
	}
}

func newStores(ctx context.Context, o Options) *stores {
	ss := &stores{Options: o, ctx: ctx}
	ss.firstUses.byMount = map[int64]firstUse{}
	return ss
}

// mountOf finds a mount as it is now; its ID is 0 if it is gone.
func (ss *stores) mountOf(id int64) metastore.Mount {
	for _, m := range ss.Store.Mounts() {
		if m.ID == id {
			return m
		}
	}
	return metastore.Mount{}
}

func (ss *stores) pathOf(r *metastore.Record) string { return ss.Store.PathsOf(r)[0] }

// nameIn is a clean path within its mount.
func nameIn(m metastore.Mount, path string) string {
	name := path[min(len(m.Path), len(path)):]
	if name != "" && name[0] == '/' {
		return name[1:]
	}
	return name
}

func (ss *stores) writerOf(number int64) (possible, present bool) {
	if ss.Writers == nil {
		return false, false
	}
	return ss.Writers.WriterOf(number)
}

// stopped is why nothing may be written to a mount; nil if it may.
func stopped(m metastore.Mount) error {
	switch {
	case m.ID == 0:
		return errorf("", syscall.ENOENT, "the under file system has been unmounted")
	case m.Options[link.NoAccess] != "":
		return errorf(m.Path, syscall.EIO, "%v", link.Allowed(secrets.MaskURI(m.UFS), m.Options))
	case m.ReadOnly:
		return errorf(m.Path, syscall.EROFS, "the mount %s is read-only", m.Path)
	}
	return nil
}

// use calls do with the store of a mount. It fails with EROFS for a kind that can only be read.
func (ss *stores) use(m metastore.Mount, do func(store) error) error {
	return ss.Leader.UseSource(m, func(u ufs.UFS) error {
		ss.lagging(m.ID, u)
		c, err := ufs.ChangerOf(u)
		if err != nil {
			return err
		}
		return do(store{c, u})
	})
}

// useBucket calls do with the store of a mount. ENOTSUP says that it is no bucket.
func (ss *stores) useBucket(m metastore.Mount, do func(store, uploads.Bucket) error) error {
	if err := stopped(m); err != nil {
		return err
	}
	return ss.use(m, func(s store) error {
		bucket, is := s.plain.(uploads.Bucket)
		if !is {
			return errorf(m.Path, syscall.ENOTSUP, "%s is no bucket", m.Path)
		}
		return do(s, bucket)
	})
}

// store is an under file system that can be changed.
type store struct {
	ufs.Changer
	plain ufs.UFS
}

// keeper returns the store as one that keeps attributes, or nil.
func (s store) keeper() ufs.AttributeKeeper { return ufs.KeeperOf(s.plain) }

// chowner returns the store as one that keeps owners, or nil.
func (s store) chowner() ufs.Chowner {
	if c, able := s.plain.(ufs.Chowner); able && c.KeepsOwners() {
		return c
	}
	return nil
}

// Abilities says what the store of a mount can do; nothing if it cannot be opened.
func (ss *stores) Abilities(m metastore.Mount) (a metastore.Abilities) {
	_ = ss.use(m, func(s store) error { // the record will fail, and say why
		if s.Copies() {
			a |= metastore.CopiesToMove
		}
		if _, able := s.plain.(ufs.Attributer); able {
			a |= metastore.KeepsAttributes
		}
		if s.chowner() != nil {
			a |= metastore.KeepsOwners
		}
		if _, able := s.plain.(ufs.Linker); able {
			a |= metastore.KeepsLinks
		}
		if s.keeper() != nil {
			a |= metastore.KeepsMetadata | metastore.KeepsAttributes | metastore.KeepsLinks
		}
		return nil
	})
	return a
}

// CanCopy reports whether the store of a mount can follow a [metastore.CopyStored], and is not known to be failing.
func (ss *stores) CanCopy(m metastore.Mount) bool {
	return stopped(m) == nil && ss.use(m, func(s store) error {
		if copier, able := s.plain.(fileCopier); able {
			return copier.Link().Status().Err
		}
		return syscall.ENOTSUP
	}) == nil
}

// cancelUpload also works when the leadership has just ended: the upload is this cluster's alone.
func (ss *stores) cancelUpload(m metastore.Mount, r *metastore.Record, upload string) error {
	if now := ss.mountOf(m.ID); now.ID != 0 && stopped(now) != nil {
		return stopped(now)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ss.ctx), cancelLimit)
	defer cancel()
	return ss.use(m, func(s store) error { return s.Cancel(ctx, draftOf(r), upload) })
}

// changeBucket makes a request that changes no bytes and no version, at once. So it needs no record: if it fails, its caller hears of it.
func (ss *stores) changeBucket(ctx context.Context, r metastore.Resolution, do func(store, ufs.HeaderKeeper) error) error {
	if err := stopped(r.Mount); err != nil {
		return err
	}
	if err := ss.Leader.Confirm(ctx); err != nil {
		return err
	}
	err := ss.use(r.Mount, func(s store) error {
		bucket, is := s.plain.(ufs.HeaderKeeper)
		if !is {
			return nil
		}
		return do(s, bucket)
	})
	switch errno := ufs.Errno(err); {
	case err == nil:
		return nil
	case errno == syscall.EACCES: // of the mount's keys, not of the caller
		return errorf(r.Path, syscall.EPERM, "%v", err)
	case errno == 0 || ufs.Retryable(err):
		return errorf(r.Path, syscall.EIO, "%v", err)
	default:
		return errorf(r.Path, errno, "%v", err)
	}
}

// SetTags replaces the tags of a persisted file in its bucket.
func (ss *stores) SetTags(ctx context.Context, r metastore.Resolution, tags map[string]string) error {
	return ss.changeBucket(ctx, r, func(_ store, bucket ufs.HeaderKeeper) error {
		return bucket.SetTags(ctx, ufs.Object{Name: r.Rel, Version: ufs.Version(r.Inode.Version)}, tags)
	})
}

// SetMarker has the bucket of a persisted directory keep a marker for it, or none.
func (ss *stores) SetMarker(ctx context.Context, r metastore.Resolution, marked bool) error {
	return ss.changeBucket(ctx, r, func(s store, bucket ufs.HeaderKeeper) error {
		if !marked {
			return bucket.Unmark(ctx, r.Rel)
		}
		if marker, err := bucket.MarkerOf(ctx, r.Rel); marker != ufs.NoMarker || err != nil {
			return err
		}
		return s.PutDir(ctx, r.Rel, 0)
	})
}

// sweepLimit is how long the sweep of one mount may take.
const sweepLimit = 10 * time.Minute

// Sweep removes what writers that died have left in the stores, and nobody has written for so long. It is for what no record knows
// of: the temporary files that earlier releases have left, and those of a leader that died before it could note them.
func (ss *stores) Sweep(age time.Duration) {
	for _, m := range ss.Store.Mounts() {
		if stopped(m) != nil {
			continue
		}
		ctx, cancel := context.WithTimeout(ss.ctx, sweepLimit)
		swept := 0
		err := ss.Leader.UseSource(m, func(u ufs.UFS) (err error) {
			if s, able := u.(ufs.Sweeper); able {
				swept, err = s.Sweep(ctx, age)
			}
			return err
		})
		cancel()
		switch {
		case err != nil && ss.ctx.Err() == nil:
			ss.Logger.Warn("cannot remove leftover temporary objects from an under file system", "mount", m.Path, "err", err)
		case swept > 0:
			ss.Logger.Info("removed leftover temporary objects from an under file system", "mount", m.Path, "objects", swept)
		}
	}
}
