package hf

import (
	"context"
	"iter"
	"path"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// Stat describes a file or folder. All have the time of the commit.
func (u *UFS) Stat(ctx context.Context, name string) (ufs.Info, error) {
	c, inRepo, err := u.begin(ctx, "stat", name)
	if err != nil {
		return ufs.Info{}, err
	}
	head, e, err := u.find(ctx, c, inRepo)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case inRepo != u.folder:
		return e.info(head, e.name), nil
	case !e.dir:
		return ufs.Info{}, c.fail(&ufs.Reason{Errno: syscall.ENOTDIR, Text: "it is a file; mount the folder that it is in"})
	}
	return e.info(head, ""), nil
}

// find looks a path up, from the top of the repository down.
func (u *UFS) find(ctx context.Context, c call, inRepo string) (*commit, entry, error) {
	head, err := u.commit(ctx, c)
	if err != nil || inRepo == "" {
		return head, entry{dir: true}, err
	}
	_, parent, err := u.folderAt(ctx, c, ufs.Parent(inRepo))
	if err != nil {
		return nil, entry{}, err
	}
	e, found := parent.find(ufs.Base(inRepo))
	if !found {
		return nil, entry{}, c.fail(syscall.ENOENT)
	}
	return head, e, nil
}

// findFolder is find for what has to be a folder.
func (u *UFS) findFolder(ctx context.Context, c call, inRepo string) (*commit, error) {
	head, e, err := u.find(ctx, c, inRepo)
	if err == nil && !e.dir {
		err = c.fail(syscall.ENOTDIR)
	}
	return head, err
}

// folderAt lists a folder, from memory if it can.
func (u *UFS) folderAt(ctx context.Context, c call, inRepo string) (*commit, listing, error) {
	head, err := u.findFolder(ctx, c, inRepo)
	if err != nil {
		return nil, nil, err
	}
	l, err := u.listings.get(ctx, c, inRepo, func() (listing, error) {
		tree, err := u.fetchTree(ctx, c, head, inRepo, false)
		return tree[inRepo], err
	})
	return head, l, err
}

// List yields the entries of a folder, by name.
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		var head *commit
		var l listing
		c, inRepo, err := u.begin(ctx, "list", name)
		if err == nil {
			head, l, err = u.folderAt(ctx, c, inRepo)
		}
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		for _, e := range l {
			if !yield(e.listed(c, head, ""), nil) {
				return
			}
		}
	}
}

// ListAll implements [ufs.Flat].
func (u *UFS) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		var head *commit
		var tree map[string]listing
		c, top, err := u.begin(ctx, "list", name)
		if err == nil {
			head, err = u.findFolder(ctx, c, top)
		}
		if err == nil {
			tree, err = u.fetchTree(ctx, c, head, top, true)
		}
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		var walk func(below string) bool
		walk = func(below string) bool {
			inRepo := path.Join(top, strings.TrimSuffix(below, "/"))
			u.listings.put(inRepo, tree[inRepo])
			for _, e := range tree[inRepo] {
				info := e.listed(c, head, below)
				if !yield(info, nil) || info.Dir && !walk(info.Name+"/") {
					return false
				}
			}
			return true
		}
		walk("")
	}
}
