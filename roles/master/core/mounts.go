package core

import (
	"context"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
	"goosefs/ufs/frozen"
)

// sealed returns a command with the secrets in it sealed. Commands that are not about mounts stay as they are.
func (co *Core) sealed(c command) (command, error) {
	switch c := c.(type) {
	case metastore.AddMount:
		s, err := co.SealMount(metastore.Mount{Path: c.Path, UFS: c.UFS, Options: c.Options, Secrets: c.Secrets}, metastore.Mount{})
		c.UFS, c.Options = s.UFS, s.Options
		return c, err
	case metastore.UpdateMount:
		var err error
		c.Options, err = co.sealOptions(path.Clean(c.Path), c.Options, c.Secrets)
		return c, err
	case metastore.SetNamespace:
		var err error
		c.SetOptions, err = co.sealOptions("/"+c.Name, c.SetOptions, c.Secrets)
		return c, err
	}
	return c, nil
}

// sealOptions seals new options of the mount at a path.
func (co *Core) sealOptions(at string, options map[string]string, secret []string) (map[string]string, error) {
	stored := co.Store.MountAt(at)
	s, err := co.SealMount(metastore.Mount{Path: at, UFS: secrets.MaskURI(stored.UFS), Options: options, Secrets: slices.Concat(stored.Secrets, secret)}, stored)
	return s.Options, err
}

// SealMount gives a mount the form in which it is stored.
func (co *Core) SealMount(mount, stored metastore.Mount) (metastore.Mount, error) {
	mount = co.Keys.Keep(mount, stored)
	if !co.Keys.Configured() || !co.Keys.HasClear(mount) {
		return mount, nil
	}
	own, err := co.Keys.Held()
	if err != nil {
		return mount, &metastore.Error{
			Text: fmt.Sprintf("cannot store the credentials of %s: master %s cannot read its key (%v); see goosefs fsadmin doctor masters", mount.Path, co.Options.Address, err),
			Err:  metastore.PathError("mount", mount.Path, syscall.EIO),
		}
	}
	id, _ := sources.ChooseKey(own, co.KeyHolders())
	return co.Keys.Seal(mount, id), nil
}

// KeyHolders are the members, with what they last said of their keys.
func (co *Core) KeyHolders() (members []sources.SealingMember) {
	me := &clusterpb.Peer{}
	co.Keys.Describe(me)
	known := map[uint64]*clusterpb.Peer{}
	for _, p := range co.Quorum.Known() {
		known[p.GetMemberId()] = p
	}
	known[co.Identity.ID] = me
	for _, s := range co.Raft.Status().Members {
		p := known[s.ID]
		members = append(members, sources.SealingMember{
			ID: s.ID, Address: s.Address, Heard: p != nil, Keys: p.GetKeyIds(), Problem: p.GetKeyProblem(),
			MayLead: s.ID != co.Identity.ID && s.Active && !s.Learner && !p.GetFull() && !p.GetSlow(),
		})
	}
	return members
}

// checkUnlocked refuses a change in a locked mount if its record depends on what the under file system can do. New bytes are taken, and wait.
func (co *Core) checkUnlocked(c writeback.Change) error {
	mount := co.Store.MountAt(c.Path)
	if c.CacheOnly || mount.ID == 0 {
		return nil
	}
	if src := co.Sources.Entry(mount); src.Locked != nil {
		switch c.Command(c.Header).(type) {
		case metastore.Rename, metastore.SetAttribute, metastore.CreateSymlink, metastore.Link:
			return src.Failure(src.Locked)
		}
	}
	return nil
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
		co.Guard.mounting.Lock()
		defer co.Guard.mounting.Unlock()
		ctx = context.WithoutCancel(ctx) // a command that is not waited for could still be applied, after the lock
	}
	_, err := co.Propose(ctx, mount, at)
	return err
}

// Unmount waits for the pending changes of the mount, or discards them.
func (co *Core) Unmount(ctx context.Context, c metastore.RemoveMount, discard bool) (lost *clusterpb.DiscardMountReply, err error) {
	if c.Path, err = metastore.CleanPath("unmount", c.Path); err == nil {
		err = co.CheckDiskSpace()
	}
	if err == nil {
		err = co.Guard.checkUnmount(c.Path)
	}
	if err != nil {
		return nil, err
	}
	mount := co.Store.MountAt(c.Path)
	lost, err = FromLog(co, func(l *writeback.Log) (*clusterpb.DiscardMountReply, error) { return l.Unmount(ctx, c, discard) })
	if err == nil && mount.Path == c.Path {
		co.Sources.Drop(mount.ID)
		if frozen.IsSnapshot(mount.UFS) { // or the next one of that name would get its pin
			co.Settings.Follow(ctx, c.Path, "")
		}
	}
	return lost, err
}
