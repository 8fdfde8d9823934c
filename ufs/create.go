package ufs

import (
	"context"
	"crypto/rand"
	"io/fs"
	"syscall"
)

// FORMERLY Package create implements [ufs.UFS.Create] for every kind of source, by the calls of [ufs.Changer].

// CreateSource is an under file system that files are created in.
type CreateSource struct {
	Changer
	Stat  func(ctx context.Context, name string) (Info, error)
	Path  func(name string) string // for errors
	Whole int                      // bytes that are held in memory for one request; 0: every file is an upload
}

// commitTries is how often a file takes the place of another that is replaced at the same moment.
const commitTries = 16

// Create implements that method of [UFS].
func (s CreateSource) Create(ctx context.Context, name string, mode fs.FileMode) (Writer, error) {
	const op = "create"
	clean, err := CleanName(name)
	if err == nil && clean == "" {
		err = syscall.EBUSY
	}
	if err != nil {
		return nil, s.failed(op, name, err)
	}
	over, err := s.replaced(ctx, op, clean)
	if err != nil {
		return nil, err
	}
	return s.NewWriter(ctx, Draft{Name: clean, Over: over, Token: rand.Text(), Size: -1, Mode: mode.Perm()}, s.commit)
}

// commit replaces whichever version the name has by now.
func (s CreateSource) commit(ctx context.Context, f createdFile) (info Info, err error) {
	for range commitTries {
		if f.Over, err = s.replaced(ctx, "commit", f.Name); err != nil {
			break
		}
		if f.Upload == "" {
			info, err = s.PutFile(ctx, f.Draft, f.Content)
		} else {
			info, err = s.Complete(ctx, f.Draft, f.Upload, f.Receipt)
		}
		if Errno(err) != syscall.EEXIST {
			break
		}
	}
	return info, err
}

// replaced returns the version that a file of this name replaces, if any. Unlike a Changer, it wants the directory to exist.
func (s CreateSource) replaced(ctx context.Context, op, name string) (Version, error) {
	if follower, able := s.Changer.(LinkFollower); able {
		if link, err := follower.ReadLink(ctx, name); err == nil {
			return link.Version, nil
		}
	}
	there, err := s.Stat(ctx, name)
	switch {
	case err == nil && there.Dir:
		return "", s.failed(op, name, syscall.EISDIR)
	case Errno(err) != syscall.ENOENT:
		return there.Version, err
	case Parent(name) == "":
		return "", nil
	}
	dir, err := s.Stat(ctx, Parent(name))
	if err == nil && !dir.Dir {
		err = s.failed(op, name, syscall.ENOTDIR)
	}
	return "", err
}

func (s CreateSource) failed(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: s.Path(name), Err: err}
}
