package file

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"goosefs/internal/rights"
	"goosefs/ufs"
)

// leadsOut reports the error by which a [tree] refuses a link that leaves it: the only one without an errno.
func leadsOut(err error) bool {
	var errno syscall.Errno
	var reason *ufs.Reason
	return err != nil && !errors.As(err, &errno) && !errors.As(err, &reason) && !errors.Is(err, fs.ErrClosed)
}

const maxLinks = 40 // as the kernel's

// inside resolves the links of a name itself. A [tree] takes every absolute link for one that leaves the folder; this gives the
// name that such a link means if it leads into the folder, which the tree then checks like any other.
func (u *UFS) inside(root *tree, name string) (string, bool) {
	done, rest := "", name
	for range maxLinks {
		for {
			var element string
			element, rest, _ = strings.Cut(rest, "/")
			if element == "" && rest == "" {
				return path.Clean(done), true
			}
			done = path.Join(done, element)
			if done == ".." || strings.HasPrefix(done, "../") {
				return "", false
			}
			if info, err := root.Lstat(path.Clean(done)); err == nil && info.Mode()&fs.ModeSymlink != 0 {
				break
			}
		}
		target, err := root.Readlink(done)
		if err != nil {
			return "", false
		}
		if filepath.IsAbs(target) {
			var below bool
			if target, below = u.below(target); !below {
				return "", false
			}
			done = ""
		} else {
			done = path.Dir(done)
		}
		rest = target + "/" + rest // not cleaned: ".." behind a link leads to the parent of its target
	}
	return "", false
}

// below is an absolute path as a name in the folder, if it is one. The folder may be mounted by a path with links in it.
func (u *UFS) below(target string) (string, bool) {
	bases := []string{u.base}
	if real, err := filepath.EvalSymlinks(u.base); err == nil && real != u.base {
		bases = append(bases, real)
	}
	for _, base := range bases {
		if rel, err := filepath.Rel(base, filepath.Clean(target)); err == nil && rel != ".." && !strings.HasPrefix(rel, "../") {
			return filepath.ToSlash(rel), true
		}
	}
	return "", false
}

// modeOfLink is the mode of what a link leads to, without the rights of those who cannot pass the directories on the way there.
func (u *UFS) modeOfLink(name string, target fs.FileInfo) fs.FileMode {
	link := filepath.Join(u.base, name)
	from, lost := filepath.EvalSymlinks(filepath.Dir(link))
	to, err := filepath.EvalSymlinks(link)
	if err != nil || lost != nil { // it has changed just now
		return target.Mode()&0o700 | 0o400
	}
	mode, _ := rights.HostBehind(to, target, func(dir string) bool { return dir == from || strings.HasPrefix(from, strings.TrimSuffix(dir, "/")+"/") })
	return mode
}

// targetOf returns the [ufs.Info.FollowedLink] of a link. That is its own text, if that leads to the same place for somebody who takes
// the other links on the way for directories.
func (u *UFS) targetOf(root *tree, name string) string {
	place, _ := u.inside(root, name)
	if text, err := root.Readlink(name); err == nil && !path.IsAbs(text) {
		if joined, ok := u.inside(root, path.Join(ufs.Parent(name), text)); ok && joined == place {
			return ufs.EscapeText(text)
		}
	}
	return ufs.EscapeText(path.Join("/", place))
}

var _ ufs.LinkFollower = (*UFS)(nil)

// ReadLink implements [ufs.LinkFollower].
func (u *UFS) ReadLink(ctx context.Context, name string) (info ufs.Info, err error) {
	err = u.change(ctx, "readlink", name, func(root *tree, name string) error {
		found, err := root.Lstat(name)
		if err != nil {
			return err
		}
		text, err := root.Readlink(name)
		if err != nil {
			return err
		}
		text = ufs.EscapeText(text)
		info = u.describeEntry(name, found)
		info.Size, info.Attributes = int64(len(text)), &ufs.Attributes{Link: text}
		return nil
	})
	return info, err
}

// DeepestLink implements [ufs.LinkFollower].
func (u *UFS) DeepestLink(_ context.Context, name string) (string, error) {
	name, err := u.clean("lstat", name)
	for ; err == nil && name != ""; name = ufs.Parent(name) {
		switch found, err := os.Lstat(filepath.Join(u.base, name)); {
		case err == nil && isLink(found):
			return ufs.EscapeText(name), nil
		case err != nil && !missing(err):
			return "", u.explain("lstat", name, err)
		}
	}
	return "", err
}
