package file

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/rights"
	"goosefs/ufs"
	"goosefs/ufs/hidden"

	"golang.org/x/sys/unix"
)

// tree is an [os.Root] that also keeps out of hidden places. It resolves a name element by element, holds each folder open, and
// checks what it has opened. So a link that changes meanwhile leads to nothing that was not checked.
type tree struct {
	root   *os.Root
	info   fs.FileInfo // of the folder
	hidden *hidden.Set
}

var (
	errLeadsOut = errors.New("the name leads out of the folder")
	errReplaced = &ufs.Reason{Errno: syscall.EAGAIN, Text: "another program keeps replacing it", Temporary: true, Object: true}
	errHidden   = &ufs.Reason{Errno: syscall.EACCES, Text: "the state of goosefs's servers is no part of a source", Object: true}
	errWay      = &ufs.Reason{Errno: syscall.EACCES, Text: "the state of goosefs's servers lies below it", Object: true}
)

// openTries is how often a name is resolved whose entries are replaced meanwhile.
const openTries = 100

func (t *tree) Close() error { return t.root.Close() }

// spot is an element of an open folder. It is not hidden.
type spot struct {
	in    *tree
	name  string
	found fs.FileInfo // a link as such; nil: it does not exist
}

// at calls f with the spot that a name leads to. follow says that a link in the last element is followed, too.
func (t *tree) at(name string, follow bool, f func(spot) error) (err error) {
	for range openTries {
		if err = t.walk(name, follow, f); err != errReplaced {
			break
		}
	}
	return err
}

func (t *tree) walk(name string, follow bool, f func(spot) error) error {
	open := []*tree{t}
	defer func() {
		for _, folder := range open[1:] {
			folder.Close()
		}
	}()
	view := t.hidden.View()
	for links := 0; ; {
		element, rest, more := strings.Cut(name, "/")
		s := spot{in: open[len(open)-1], name: element}
		if element == ".." {
			if len(open) == 1 {
				return errLeadsOut
			}
			s.in.Close()
			open, name = open[:len(open)-1], rest
			continue
		}
		if element == "" || element == "." {
			if name = rest; more {
				continue
			}
			s.name = "."
		}
		found, err := s.in.root.Lstat(s.name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		switch s.found = found; {
		case s.name != "." && view.Hides(s.in.info, s.name, found):
			return errHidden
		case found != nil && isLink(found) && (more || follow):
			target, err := s.in.root.Readlink(s.name)
			switch links++; {
			case errors.Is(err, syscall.EINVAL):
				return errReplaced
			case err != nil:
				return err
			case links > maxLinks:
				return syscall.ELOOP
			case path.IsAbs(target):
				return errLeadsOut
			}
			if name = target; more {
				name += "/" + rest
			}
		case more:
			next, err := s.enter()
			if err != nil {
				return err
			}
			open, name = append(open, next), rest
		default:
			return f(s)
		}
	}
}

// confirm fails unless what was opened is the entry itself, and is not hidden.
func (s spot) confirm(opened fs.FileInfo) error {
	if s.found != nil && os.SameFile(s.found, opened) {
		return nil
	}
	switch now, err := s.in.root.Lstat(s.name); { // it is new, or opening has mounted it or asked its server
	case err != nil || !os.SameFile(now, opened):
		return errReplaced
	case s.in.hidden.View().Hides(s.in.info, s.name, now):
		return errHidden
	}
	return nil
}

// enter opens a folder.
func (s spot) enter() (*tree, error) {
	if s.found != nil && !s.found.IsDir() {
		return nil, syscall.ENOTDIR
	}
	root, err := s.in.root.OpenRoot(s.name)
	if leadsOut(err) { // it has become a link, or a file
		return nil, errReplaced
	} else if err != nil {
		return nil, err
	}
	info, err := root.Stat(".")
	if errors.Is(err, fs.ErrPermission) { // it cannot be searched, so it gives nothing away
		info, err = s.in.root.Lstat(s.name)
	}
	if err == nil {
		err = s.confirm(info)
	}
	if err != nil {
		root.Close()
		return nil, err
	}
	return &tree{root, info, s.in.hidden}, nil
}

func (s spot) open(flags int, mode fs.FileMode) (*os.File, error) {
	f, err := s.in.root.OpenFile(s.name, flags, mode)
	if leadsOut(err) { // it has become a link
		return nil, errReplaced
	} else if err != nil || flags&os.O_EXCL != 0 {
		return f, err
	}
	info, err := f.Stat()
	if err == nil {
		err = s.confirm(info)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// movable refuses an entry without which a hidden place would lose its path.
func (s spot) movable() error {
	if s.in.hidden.View().LeadsToPlace(s.found) {
		return errWay
	}
	return nil
}

// withFolder calls f with the descriptor of the folder that has the entry.
func (s spot) withFolder(f func(fd int) error) error {
	dir, err := s.in.root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	return f(int(dir.Fd()))
}

func (t *tree) stat(name string, follow bool) (info fs.FileInfo, err error) {
	err = t.at(name, follow, func(s spot) error {
		if info = s.found; info == nil {
			return syscall.ENOENT
		}
		return nil
	})
	return info, err
}

func (t *tree) Stat(name string) (fs.FileInfo, error) { return t.stat(name, true) }

func (t *tree) Lstat(name string) (fs.FileInfo, error) { return t.stat(name, false) }

func (t *tree) Open(name string) (*os.File, error) { return t.OpenFile(name, os.O_RDONLY, 0) }

// OpenFile creates only with O_EXCL, and does not truncate: it checks a file that exists after it has opened it.
func (t *tree) OpenFile(name string, flags int, mode fs.FileMode) (f *os.File, err error) {
	err = t.at(name, flags&os.O_EXCL == 0, func(s spot) (err error) {
		f, err = s.open(flags, mode)
		return err
	})
	return f, err
}

// OpenFolder returns the tree below a name.
func (t *tree) OpenFolder(name string) (below *tree, err error) {
	err = t.at(name, true, func(s spot) (err error) {
		below, err = s.enter()
		return err
	})
	return below, err
}

func (t *tree) Readlink(name string) (target string, err error) {
	err = t.at(name, false, func(s spot) (err error) {
		target, err = s.in.root.Readlink(s.name)
		return err
	})
	return target, err
}

func (t *tree) Mkdir(name string, mode fs.FileMode) error {
	return t.at(name, false, func(s spot) error { return s.in.root.Mkdir(s.name, mode) })
}

func (t *tree) Symlink(target, name string) error {
	return t.at(name, false, func(s spot) error { return s.in.root.Symlink(target, s.name) })
}

func (t *tree) Remove(name string) error {
	return t.at(name, false, func(s spot) error {
		if err := s.movable(); err != nil {
			return err
		}
		return s.in.root.Remove(s.name)
	})
}

// Rename takes the flags of renameat2.
func (t *tree) Rename(from, to string, flags uint) error {
	return t.at(from, false, func(old spot) error {
		return t.at(to, false, func(fresh spot) error {
			if err := cmp.Or(old.movable(), fresh.movable()); err != nil {
				return err
			}
			return old.withFolder(func(source int) error {
				return fresh.withFolder(func(target int) error {
					if flags == 0 { // also where renameat2 is unknown
						return unix.Renameat(source, old.name, target, fresh.name)
					}
					return unix.Renameat2(source, old.name, target, fresh.name, flags)
				})
			})
		})
	})
}

// Touch sets the time of the last change. It follows no link in the last element.
func (t *tree) Touch(name string, modified unix.Timespec) error {
	return t.at(name, false, func(s spot) error {
		return s.withFolder(func(dir int) error {
			return unix.UtimesNanoAt(dir, s.name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, unix.AT_SYMLINK_NOFOLLOW)
		})
	})
}

// Access is faccessat with this process's rights.
func (t *tree) Access(name string, rights uint32) error {
	return t.at(name, true, func(s spot) error {
		return s.withFolder(func(dir int) error { return unix.Faccessat(dir, s.name, rights, 0) })
	})
}

// Chmod changes the file that it has opened and checked. That also works under a filter that answers fchmodat2 with EPERM.
func (t *tree) Chmod(name string, mode fs.FileMode) error {
	return t.at(name, true, func(s spot) error {
		f, err := s.open(unix.O_PATH, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		if err = os.Chmod("/proc/self/fd/"+strconv.Itoa(int(f.Fd())), mode); errors.Is(err, fs.ErrNotExist) { // there is no /proc
			err = s.in.root.Chmod(s.name, mode)
		}
		return err
	})
}

// walkable is a tree for [fs.WalkDir].
type walkable struct{ *tree }

func (w walkable) Open(name string) (fs.File, error) {
	f, err := w.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	return f, nil
}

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
