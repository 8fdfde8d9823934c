package mem

import (
	"context"
	"io/fs"
	"math"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// Create implements [ufs.UFS].
func (u *UFS) Create(ctx context.Context, name string, mode fs.FileMode) (ufs.Writer, error) {
	return ufs.CreateSource{Changer: u, Stat: u.Stat, Path: func(name string) string { return "mem:/" + name }, Whole: math.MaxInt}.Create(ctx, name, mode)
}

// targetLocked checks that name can be made or changed: it is not the base, and its parent is a directory.
func (u *UFS) targetLocked(op, name string) error {
	if name == "" {
		return failed(op, name, syscall.EBUSY)
	}
	above, err := u.findLocked(op, ufs.Parent(name))
	if err == nil && !above.dir {
		err = failed(op, name, syscall.ENOTDIR)
	}
	return err
}

// Mkdir implements ufs.UFS.
func (u *UFS) Mkdir(ctx context.Context, name string, mode fs.FileMode) error {
	const op = "mkdir"
	name, err := u.enter(ctx, op, name)
	if err != nil {
		return err
	}
	defer u.mu.Unlock()
	if err := u.targetLocked(op, name); err != nil {
		return err
	}
	if _, taken := u.mu.nodes[name]; taken {
		return failed(op, name, syscall.EEXIST)
	}
	u.mu.nodes[name] = node{dir: true, mode: mode.Perm()}
	return nil
}

// Remove implements ufs.UFS.
func (u *UFS) Remove(ctx context.Context, name string) error {
	const op = "remove"
	name, err := u.enter(ctx, op, name)
	if err != nil {
		return err
	}
	defer u.mu.Unlock()
	if err := u.targetLocked(op, name); err != nil {
		return err
	}
	if _, err := u.findLocked(op, name); err != nil {
		return err
	}
	for key := range u.mu.nodes {
		if strings.HasPrefix(key, name+"/") && !ufs.IsStaged(ufs.Base(key)) {
			return failed(op, name, syscall.ENOTEMPTY)
		}
	}
	for key := range u.mu.nodes {
		if strings.HasPrefix(key, name+"/") {
			delete(u.mu.nodes, key)
		}
	}
	delete(u.mu.nodes, name)
	return nil
}

// Rename implements ufs.UFS.
func (u *UFS) Rename(ctx context.Context, from, to string) error {
	const op = "rename"
	to, err := ufs.CleanName(to)
	if err != nil {
		return failed(op, to, err)
	}
	from, err = u.enter(ctx, op, from)
	if err != nil {
		return err
	}
	defer u.mu.Unlock()
	for _, name := range []string{from, to} {
		if err := u.targetLocked(op, name); err != nil {
			return err
		}
	}
	if _, err := u.findLocked(op, from); err != nil {
		return err
	}
	if _, taken := u.mu.nodes[to]; taken {
		return failed(op, to, syscall.EEXIST)
	}
	if strings.HasPrefix(to, from+"/") {
		return failed(op, to, syscall.EINVAL)
	}
	u.moveLocked(from, to)
	return nil
}

// moveLocked renames a node and all below it.
func (u *UFS) moveLocked(from, to string) {
	moved := map[string]node{}
	for key, n := range u.mu.nodes {
		if key == from || strings.HasPrefix(key, from+"/") {
			moved[key] = n
		}
	}
	for key, n := range moved {
		delete(u.mu.nodes, key)
		u.mu.nodes[to+key[len(from):]] = n
	}
}
