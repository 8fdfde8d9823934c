package writeback

import (
	"context"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// mostInVain is how many more lookups for one command may agree with the listing than contradict it, before the rest of the listing
// is believed. Where other programs have changed much, each lookup would be a request for nothing.
const mostInVain = 8

// Confirm takes out of a command what a late listing of a directory wrongly says: that a known entry is gone, has an older version,
// or that a removed one is back. It makes requests only while the store may lag behind a former leader: see known_names.go.
func (k *Look) Confirm(ctx context.Context, dir metastore.Resolution, c *metastore.LoadEntries) error {
	m := k.l.mountOf(dir.Mount.ID)
	if m.ID == 0 || k.l.Store.LastRecord() == 0 {
		return nil
	}
	return k.l.Leader.UseSource(m, func(u ufs.UFS) error {
		late := k.l.lagging(dir.Mount.ID, u)
		if late == nil {
			return nil
		}
		x := &confirmation{log: k.l, ctx: ctx, dir: dir, plain: u, late: late}
		c.Gone = slices.DeleteFunc(c.Gone, x.stillThere)
		c.Entries = slices.DeleteFunc(c.Entries, x.outdated)
		if ufs.Retryable(x.err) {
			return errorf(dir.Path, syscall.EIO, "%v", x.err)
		}
		return x.err
	})
}

// confirmation is the lookups for one command. After the first error it makes none.
type confirmation struct {
	log   *Log
	ctx   context.Context
	dir   metastore.Resolution
	plain ufs.UFS
	late  ufs.LateLister

	inVain int
	err    error
}

// known returns the namespace's entry of a name, if any. ok is false if a listing has no say about the name.
func (x *confirmation) known(name string) (n *metastore.Inode, ok bool) {
	if x.err != nil {
		return nil, false
	}
	r, err := x.log.Store.Resolve(path.Join(x.dir.Path, name))
	x.err = err
	return r.Inode, err == nil && !r.Pending
}

// count records the outcome of a lookup, and returns whether it has contradicted the listing. One that is refused has not.
func (x *confirmation) count(contradicts bool, err error) bool {
	if ufs.Errno(err) != syscall.EACCES {
		x.err = err
	}
	if contradicts && err == nil {
		x.inVain--
		return true
	}
	x.inVain++
	return false
}

// stillThere reports whether the store has an entry that the listing lacks.
func (x *confirmation) stillThere(g metastore.Gone) bool {
	n, ok := x.known(g.Name)
	if !ok || n == nil || x.inVain >= mostInVain && !n.Dir && time.Since(time.UnixMilli(n.SyncTime)) > ufs.ListingLag {
		return false
	}
	name := path.Join(x.dir.Rel, g.Name)
	if n.Dir { // it need not have a marker
		if x.err = x.log.eachBelow(n.ID, name+"/", func(name string) { x.late.Recheck(name) }); x.err != nil {
			return false
		}
	}
	return x.count(x.late.Exists(x.ctx, name, n.Dir))
}

// outdated reports whether a listed entry shows what the store no longer has.
func (x *confirmation) outdated(e metastore.Entry) bool {
	if x.inVain >= mostInVain {
		return false
	}
	n, ok := x.known(e.Name)
	name := path.Join(x.dir.Rel, e.Name)
	switch {
	case !ok, n != nil && e.Same(n), n == nil && !x.dir.Inode.ChildrenLoaded:
		return false
	case n == nil || n.Dir != e.Dir:
		there, err := x.late.Exists(x.ctx, name, e.Dir)
		return x.count(!there, err)
	}
	now, err := x.plain.Stat(x.ctx, name)
	if ufs.Errno(err) == syscall.ENOENT {
		return x.count(false, nil) // whatever the namespace has is wrong, and a read finds that out
	}
	return x.count(string(now.Version) == n.Version, err)
}
