package metasync

import (
	"context"
	"errors"
	"fmt"
	"math"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/ufs"
)

// allAttributes is for a load whose readers need inodes, whatever they cost.
const allAttributes = math.MaxInt

// loadDirectory lists a directory in its source and brings it into the namespace.
func (l *Syncer) loadDirectory(ctx context.Context, ld *load) error {
	s := ld.scope
	absent := false // its listing has said so. If its lookup still finds it, it is empty: some stores keep the prefix of deleted versions
	for range Tries {
		var dir metastore.Resolution
		err := l.runPass(ctx, s, func(p *pass) error {
			dir = p.root
			return p.loadPages(ctx, ld, func() bool { return absent || AwaitsKeys(l.store, dir) })
		})
		switch errno := metastore.ErrnoOf(err); {
		case err == nil || err == errNoDirectory:
			return nil
		case errors.Is(err, diff.ErrOrder): // the source sorts the next listing
			l.disordered.Store(dir.Inode.ID, nil)
		case Outdated(err):
		case errno == syscall.ENOTSUP && s.after != "":
			s.after = ""
			ld.update(func(p *progress) { p.fromStart = true })
		case (errno == syscall.ENOENT || errno == syscall.ENOTDIR) && dir.Inode != nil && dir.Inode.MountID == 0:
			// It is gone, or no directory any more: that is for its parent's source to say.
			if err := l.SyncPath(ctx, s.path); err != nil {
				return err
			}
			absent = true
		default:
			return rootError(s.path, err)
		}
		ld.update(func(p *progress) { p.upTo, p.except = "", nil })
	}
	return ChangesTooOften("list", s.path)
}

// loadPages applies the pages of one directory, as the readers of a load want them.
func (p *pass) loadPages(ctx context.Context, ld *load, mayBeAbsent func() bool) error {
	var (
		dir   *listedDir
		names *nameList
	)
	return p.read(ctx, mayBeAbsent, func(ctx context.Context, page ufs.ListPage) (err error) {
		first, files := dir == nil, 0
		if first {
			dir = p.enter(p.root, p.after)
		}
		if names == nil {
			if files, err = p.countDescriptions(ctx, p.ufs, p.description(dir), page.Entries); err != nil {
				return sourceError{err}
			}
		}
		if first {
			names = p.namesInstead(ld, files)
		}
		var upTo string
		var except []string
		if names != nil {
			files = 0
			upTo, err = names.add(page.Entries)
		} else {
			err = p.apply(ctx, dir, page)
			upTo, except = dir.pairs.Compared()
		}
		if err != nil {
			return err
		}
		if names != nil || !page.Last {
			p.makeRoom(ld)
			names = ld.state().names
		}
		if names != nil && page.Last && names.whole() {
			if err := p.keepNames(ctx, p.root, names); err != nil {
				return err
			}
		}
		note := func(to *progress) {
			to.pages += 1 + files/describedAtOnce
			to.upTo, to.except, to.omitted, to.fromStart = upTo, except, dir.omitted.String(), to.fromStart || !p.sorted
		}
		if page.Last {
			ld.update(func(to *progress) { to.omitted = dir.omitted.String() })
			return nil
		}
		return ld.advance(ctx, note)
	})
}

// rootError: that a mount's own root is not there is a failure of the mount, not an answer about a path.
func rootError(p string, err error) error {
	if errno := metastore.ErrnoOf(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		return &metastore.Error{Text: fmt.Sprintf("the under file system of %s does not exist: %v", p, err), Err: metastore.PathError("list", p, syscall.EIO)}
	}
	return err
}

// AwaitsKeys reports whether a directory has no marker in its bucket, and so may be absent there until a pending change has arrived.
func AwaitsKeys(store *metastore.Store, r metastore.Resolution) bool {
	return r.Inode != nil && r.Inode.MadeForKeys() && store.LastTouching(r.Mount.ID, r.Rel) != 0
}
