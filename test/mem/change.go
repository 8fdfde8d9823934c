package mem

import (
	"context"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
)

var (
	_ ufs.Changer    = (*UFS)(nil)
	_ ufs.Attributer = (*UFS)(nil)
)

// is says whether a node is a file of a version. Moves and changes of attributes keep the version.
func (n node) is(v ufs.Version) bool { return !n.dir && n.version != 0 && versionOf(n) == v }

// parentsLocked makes the directories above a name.
func (u *UFS) parentsLocked(op, name string) error {
	if name == "" {
		return failed(op, name, syscall.EBUSY)
	}
	if _, err := u.findLocked(op, name); ufs.Errno(err) == syscall.ENOTDIR {
		return err
	}
	for above := ufs.Parent(name); !u.mu.nodes[above].dir && above != ""; above = ufs.Parent(above) {
		u.mu.nodes[above] = node{dir: true, mode: 0o755}
	}
	return nil
}

// holdsLocked says whether anything is below a name, hidden or not.
func (u *UFS) holdsLocked(name string) bool {
	prefix := name + "/"
	for key := range u.mu.nodes {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

// enterBoth is enter for a move.
func (u *UFS) enterBoth(ctx context.Context, from, to string) (_, _ string, err error) {
	const op = "rename"
	if to, err = ufs.CleanName(to); err != nil {
		return "", "", failed(op, to, err)
	}
	if from, err = u.enter(ctx, op, from); err != nil {
		return "", "", err
	}
	if from == "" || to == "" || strings.HasPrefix(to+"/", from+"/") {
		u.mu.Unlock()
		return "", "", failed(op, to, syscall.EINVAL)
	}
	return from, to, nil
}

// Copies implements [ufs.Changer].
func (u *UFS) Copies() bool { return false }

// PutDir implements [ufs.Changer].
func (u *UFS) PutDir(ctx context.Context, name string, mode fs.FileMode) error {
	const op = "mkdir"
	name, err := u.enter(ctx, op, name)
	if err != nil {
		return err
	}
	defer u.mu.Unlock()
	if n, there := u.mu.nodes[name]; n.dir {
		return nil
	} else if there {
		return failed(op, name, syscall.EEXIST)
	}
	if err := u.parentsLocked(op, name); err != nil {
		return err
	}
	u.mu.nodes[name] = node{dir: true, mode: mode.Perm()}
	return nil
}

// MoveFile implements [ufs.Changer].
func (u *UFS) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	return u.moveFile(ctx, from, to, false)
}

func (u *UFS) moveFile(ctx context.Context, from, to ufs.Object, copies bool) (info ufs.Info, err error) {
	const op = "rename"
	if from.Name, to.Name, err = u.enterBoth(ctx, from.Name, to.Name); err != nil {
		return info, err
	}
	defer u.mu.Unlock()
	source, there := u.mu.nodes[from.Name]
	target, taken := u.mu.nodes[to.Name]
	switch {
	case target.is(from.Version):
		return describe(to.Name, target), nil
	case !there:
		return info, failed(op, from.Name, syscall.ENOENT)
	case !source.is(from.Version):
		return info, failed(op, from.Name, syscall.ESTALE)
	case taken && !target.is(to.Version):
		return info, failed(op, to.Name, syscall.EEXIST)
	}
	if err := u.parentsLocked(op, to.Name); err != nil {
		return info, err
	}
	if u.mu.nodes[to.Name] = source; !copies {
		delete(u.mu.nodes, from.Name)
	}
	return describe(to.Name, source), nil
}

// Moved implements [ufs.Changer].
func (u *UFS) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	info, err := u.Stat(ctx, to)
	if err == nil && (info.Dir || info.Version != v) {
		return ufs.Info{}, failed("rename", to, syscall.ESTALE)
	}
	return info, err
}

// MoveDir implements [ufs.Changer].
func (u *UFS) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	const op = "rename"
	if err := step.Report(0); err != nil {
		return err
	}
	from, to, err := u.enterBoth(ctx, from, to)
	if err != nil {
		return err
	}
	defer u.mu.Unlock()
	source, there := u.mu.nodes[from]
	target, taken := u.mu.nodes[to]
	switch {
	case !there && target.dir:
		return nil
	case !there:
		return failed(op, from, syscall.ENOENT)
	case !source.dir:
		return failed(op, from, syscall.ESTALE)
	case taken && (!target.dir || u.holdsLocked(to)):
		return failed(op, to, syscall.EEXIST)
	}
	if err := u.parentsLocked(op, to); err != nil {
		return err
	}
	u.moveLocked(from, to)
	return nil
}

// RemoveMoved implements [ufs.Changer].
func (u *UFS) RemoveMoved(context.Context, string, string, ufs.Step) (int, error) { return 0, nil }

// RemoveFiles implements [ufs.Changer].
func (u *UFS) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	errs := make([]error, len(files))
	for i, o := range files {
		name, err := u.enter(ctx, "remove", o.Name)
		if errs[i] = err; err != nil {
			continue
		}
		if n, there := u.mu.nodes[name]; n.is(o.Version) {
			delete(u.mu.nodes, name)
		} else if there {
			errs[i] = failed("remove", name, syscall.ESTALE)
		} else if o.Strict {
			errs[i] = failed("remove", name, syscall.ENOENT)
		}
		u.mu.Unlock()
	}
	return errs
}

// RemoveDirs implements [ufs.Changer].
func (u *UFS) RemoveDirs(ctx context.Context, names []string) []error {
	errs := make([]error, len(names))
	for i, name := range names {
		if name, errs[i] = u.enter(ctx, "remove", name); errs[i] != nil {
			continue
		}
		switch {
		case name == "":
			errs[i] = failed("remove", name, syscall.EBUSY)
		case u.holdsLocked(name):
			errs[i] = failed("remove", name, syscall.ENOTEMPTY)
		case u.mu.nodes[name].dir:
			delete(u.mu.nodes, name)
		}
		u.mu.Unlock()
	}
	return errs
}

// SetAttributes implements [ufs.Attributer].
func (u *UFS) SetAttributes(ctx context.Context, o ufs.Object, mode *fs.FileMode, modified time.Time) (ufs.Info, error) {
	const op = "setattr"
	name, err := u.enter(ctx, op, o.Name)
	if err != nil {
		return ufs.Info{}, err
	}
	defer u.mu.Unlock()
	n, err := u.findLocked(op, name)
	if err != nil {
		return ufs.Info{}, err
	}
	if !n.is(o.Version) && !(n.dir && o.Version == "") {
		return ufs.Info{}, failed(op, name, syscall.ESTALE)
	}
	if mode != nil {
		n.mode = mode.Perm()
	}
	if !modified.IsZero() {
		n.modified = modified
	}
	u.mu.nodes[name] = n
	return describe(name, n), nil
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

// Remove implements [ufs.Changer].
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
