package core

import (
	"context"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs/frozen"
)

// With [Options.ReadOnly] no call changes anything in a mount, whatever the mount's own setting is. The option is not in the
// namespace, so no call can lift it. Changes that were pending before still reach their under file systems.
//
// Frozen states are exempt, because they have no source and keep their images in the cache. Their directory then cannot be unmounted:
// a change that was admitted for it would go to the source around it.

// ReadOnly says whether callers cannot change what is in a mount.
func (co *Core) ReadOnly(mount metastore.Mount) bool {
	return mount.ReadOnly || co.Options.ReadOnly && mount.ID != 0 && !isFrozenState(mount)
}

func isFrozenState(mount metastore.Mount) bool {
	return frozen.Is(mount.UFS) && inFrozenDir(mount.Path)
}

func inFrozenDir(p string) bool { return p == frozen.Dir || metastore.PathBelow(p, frozen.Dir) }

// checkUnmount refuses to remove the directory of frozen states, if this master is read-only.
func (co *Core) checkUnmount(p string) error {
	if !co.Options.ReadOnly || p != frozen.Dir || !hasFrozenDir(co.Store.Mounts()) {
		return nil
	}
	return &metastore.Error{
		Text: frozen.Dir + " stays mounted while goosefs.master.readonly is true; drop its states with goosefs fs freeze --drop", Err: metastore.PathError("unmount", p, syscall.EROFS),
	}
}

func hasFrozenDir(mounts []metastore.Mount) bool {
	return slices.ContainsFunc(mounts, func(mount metastore.Mount) bool { return mount.Path == frozen.Dir && isFrozenState(mount) })
}

// CheckWritable refuses a change of a path in a mount, if this master is read-only. A recursive one is refused above a mount, too.
func (co *Core) CheckWritable(op, p string, recursive bool) error {
	if !co.Options.ReadOnly {
		return nil
	}
	p = path.Clean(p)
	mounts := co.Store.Mounts()
	exempt := inFrozenDir(p) && hasFrozenDir(mounts)
	for _, mount := range mounts {
		if exempt && (isFrozenState(mount) || !inFrozenDir(mount.Path)) {
			continue
		}
		if p == mount.Path || metastore.PathBelow(p, mount.Path) || recursive && metastore.PathBelow(mount.Path, p) {
			return &metastore.Error{
				Text: fmt.Sprintf("A write operation on %s under a readonly mount point %s is not allowed: goosefs.master.readonly is true; "+
					"in Kubernetes, use a Dataset with accessModes ReadWriteMany", p, mount.Path),
				Err: metastore.PathError(op, p, syscall.EROFS),
			}
		}
	}
	return nil
}

// admitChange is checkWritable for every change that an under file system could follow. No mount appears until done is called.
func (co *Core) admitChange(c writeback.Change) (done func(), err error) {
	if !co.Options.ReadOnly {
		return func() {}, nil
	}
	if remove, is := c.Command(c.Header).(metastore.Delete); is && remove.GoosefsOnly {
		return func() {}, nil
	}
	co.mounting.RLock()
	if err := co.CheckWritable("write", c.Path, false); err != nil {
		co.mounting.RUnlock()
		return nil, err
	}
	return co.mounting.RUnlock, nil
}

// AddMount proposes a mount. A read-only master makes the directories above it, in the namespace alone, because callers cannot.
func (co *Core) AddMount(ctx context.Context, mount metastore.AddMount) error {
	at := path.Clean(mount.Path)
	if co.Options.ReadOnly {
		r, err := co.Store.Resolve(path.Dir(at))
		if err == nil && r.Inode == nil && r.Mount.ID != 0 {
			dir := metastore.CreateDirectory{Header: co.HeaderOf(ctx, nil), Path: r.Path, Recursive: true, AllowExists: true}
			_, err = co.Propose(ctx, dir, r.Missing()...)
		}
		if err != nil {
			return err
		}
		co.mounting.Lock()
		defer co.mounting.Unlock()
		ctx = context.WithoutCancel(ctx) // a command that is not waited for could still be applied, after the lock
	}
	_, err := co.Propose(ctx, mount, at)
	return err
}
