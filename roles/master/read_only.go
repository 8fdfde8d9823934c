package master

import (
	"context"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs/frozen"
)

// With [Options.ReadOnly] no call changes anything in a mount, whatever the mount's own setting is. The option is not in the
// namespace, so no call can lift it. Changes that were pending before still reach their under file systems.
//
// Frozen states are exempt, because they have no source and keep their images in the cache. Their directory then cannot be unmounted:
// a change that was admitted for it would go to the source around it.

// readOnly says whether callers cannot change what is in a mount.
func (m *Master) readOnly(mount metastore.Mount) bool {
	return mount.ReadOnly || m.options.ReadOnly && mount.ID != 0 && !isFrozenState(mount)
}

func isFrozenState(mount metastore.Mount) bool {
	return frozen.Is(mount.UFS) && inFrozenDir(mount.Path)
}

func inFrozenDir(p string) bool { return p == frozen.Dir || within(p, frozen.Dir) }

// checkUnmount refuses to remove the directory of frozen states, if this master is read-only.
func (m *Master) checkUnmount(p string) error {
	if !m.options.ReadOnly || p != frozen.Dir || !hasFrozenDir(m.store.Mounts()) {
		return nil
	}
	return &metastore.Error{
		Text: frozen.Dir + " stays mounted while goosefs.master.readonly is true; drop its states with goosefs fs freeze --drop", Err: pathErr("unmount", p, syscall.EROFS),
	}
}

func hasFrozenDir(mounts []metastore.Mount) bool {
	return slices.ContainsFunc(mounts, func(mount metastore.Mount) bool { return mount.Path == frozen.Dir && isFrozenState(mount) })
}

// checkWritable refuses a change of a path in a mount, if this master is read-only. A recursive one is refused above a mount, too.
func (m *Master) checkWritable(op, p string, recursive bool) error {
	if !m.options.ReadOnly {
		return nil
	}
	p = clean(p)
	mounts := m.store.Mounts()
	exempt := inFrozenDir(p) && hasFrozenDir(mounts)
	for _, mount := range mounts {
		if exempt && (isFrozenState(mount) || !inFrozenDir(mount.Path)) {
			continue
		}
		if p == mount.Path || within(p, mount.Path) || recursive && within(mount.Path, p) {
			return &metastore.Error{
				Text: fmt.Sprintf("A write operation on %s under a readonly mount point %s is not allowed: goosefs.master.readonly is true; "+
					"in Kubernetes, use a Dataset with accessModes ReadWriteMany", p, mount.Path),
				Err: pathErr(op, p, syscall.EROFS),
			}
		}
	}
	return nil
}

// admitChange is checkWritable for every change that an under file system could follow. No mount appears until done is called.
func (m *Master) admitChange(c writeback.Change) (done func(), err error) {
	if !m.options.ReadOnly {
		return func() {}, nil
	}
	if remove, is := c.Command(c.Header).(metastore.Delete); is && remove.GoosefsOnly {
		return func() {}, nil
	}
	m.mounting.RLock()
	if err := m.checkWritable("write", c.Path, false); err != nil {
		m.mounting.RUnlock()
		return nil, err
	}
	return m.mounting.RUnlock, nil
}

// addMount proposes a mount. A read-only master makes the directories above it, in the namespace alone, because callers cannot.
func (m *Master) addMount(ctx context.Context, mount metastore.AddMount) error {
	at := clean(mount.Path)
	if m.options.ReadOnly {
		r, err := m.store.Resolve(path.Dir(at))
		if err == nil && r.Inode == nil && r.Mount.ID != 0 {
			dir := metastore.CreateDirectory{Header: m.headOf(ctx, nil), Path: r.Path, Recursive: true, AllowExists: true}
			_, err = m.propose(ctx, dir, r.Missing()...)
		}
		if err != nil {
			return err
		}
		m.mounting.Lock()
		defer m.mounting.Unlock()
		ctx = context.WithoutCancel(ctx) // a command that is not waited for could still be applied, after the lock
	}
	_, err := m.propose(ctx, mount, at)
	return err
}

// staysReadOnly is the answer of a read-only master to a call that is to make a mount writable.
func staysReadOnly(op, mount string) error {
	return &metastore.Error{
		Text: "Mount " + mount + " cannot be made writable: goosefs.master.readonly is true; set it to false and restart the masters",
		Err:  pathErr(op, mount, syscall.EROFS),
	}
}
