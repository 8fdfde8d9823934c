package shell

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/rights"
)

// processUmask reads the umask without changing it. Without /proc it is the strictest.
func processUmask() uint32 {
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "\nUmask:\t")
	line, _, _ := strings.Cut(rest, "\n")
	umask, err := strconv.ParseUint(line, 8, 32)
	if err != nil {
		return 0o077
	}
	return uint32(umask)
}

// copying is the rule for copies in the cluster. The umasks of the process and of the configuration both apply.
func (s *session) copying() (rights.Copying, error) {
	c, err := s.conf()
	if err != nil {
		return rights.Copying{}, err
	}
	return rights.Copying{Umask: s.env.umask() | uint32(c.Mode("goosefs.security.authorization.permission.umask"))}, nil
}

// fillCopy is [writing.fill] for the copy of an original.
func (w writing) fillCopy(ctx context.Context, c cluster, path string, rule rights.Copying, original rights.File, fill func(newFile) error) error {
	err := w.fill(ctx, c, path, rule.First(original), fill)
	if err == nil && rule.MayWiden(original) {
		_, err = widen(ctx, c, path, rule, original)
	}
	return err
}

// widen gives a new copy its final mode, and returns its rights.
func widen(ctx context.Context, c cluster, path string, rule rights.Copying, original rights.File) (rights.File, error) {
	info, err := c.Stat(ctx, path, client.StatOptions{})
	made := info.Rights()
	if made.Mode = rule.Final(original, made); err == nil && made.Mode != info.Mode {
		err = c.SetAttributes(ctx, path, client.Attributes{Mode: &made.Mode})
	}
	return made, err
}

// copyDirectory makes the copy of a directory, unless there is a directory already. It returns the rule for what is copied into it.
func copyDirectory(ctx context.Context, c cluster, path string, rule rights.Copying, original rights.File) (rights.Copying, error) {
	o := client.MkdirOptions{Recursive: true, Mode: rule.First(original)}
	target, err := rights.File{Mode: o.Mode}, c.Mkdir(ctx, path, o)
	switch {
	case err == nil && rule.MayWiden(original):
		target, err = widen(ctx, c, path, rule, original)
	case errors.Is(err, fs.ErrExist), errors.Is(err, fs.ErrPermission):
		var info client.Info
		o.AllowExists = true
		if err = c.Mkdir(ctx, path, o); err == nil {
			info, err = c.Stat(ctx, path, client.StatOptions{})
		}
		target = info.Rights()
	}
	return rule.Into(original, target), err
}

// giveRights gives a path the mode and the access control lists of another entry, and its owner and group as far as the user may. With
// another group it gets only the mode of a copy.
func giveRights(ctx context.Context, c cluster, like client.Info, to string) error {
	is, err := c.Stat(ctx, to, client.StatOptions{})
	if err != nil || sameRights(&is, &like) {
		return err
	}
	if is.Owner != like.Owner || is.Group != like.Group {
		if err = c.SetAttributes(ctx, to, client.Attributes{Owner: &like.Owner, Group: &like.Group}); errors.Is(err, fs.ErrPermission) {
			like.Mode &^= syscall.S_ISUID // it would run as another user
			if err = c.SetAttributes(ctx, to, client.Attributes{Group: &like.Group}); errors.Is(err, fs.ErrPermission) {
				like.Mode, like.ACL, like.DefaultACL, err = like.Rights().ModeFor(rights.File{})&^syscall.S_ISGID, nil, nil, nil
			}
		}
	}
	if err != nil || like.Symlink != "" {
		return err
	}
	if len(is.DefaultACL) > 0 && len(like.DefaultACL) == 0 {
		err = c.SetACL(ctx, to, client.ACLRemoveDefault, nil, false)
	}
	if err == nil && !sameACLs(&is, &like) { // in one step, so that nobody gets in meanwhile
		err = c.SetACL(ctx, to, client.ACLReplace, slices.Concat(aclOf(like), like.DefaultACL), false)
	}
	if err == nil && (is.Mode != like.Mode || !sameACLs(&is, &like)) {
		err = c.SetAttributes(ctx, to, client.Attributes{Mode: &like.Mode})
	}
	return err
}
