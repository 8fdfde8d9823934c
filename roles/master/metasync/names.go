package metasync

import (
	"context"
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
)

// Loading a directory whose files have attributes costs a request for each. A caller that wants only the names gets them from the bucket's
// listing instead, and the directory stays unloaded. So the namespace never has an inode whose attributes were skipped.

const (
	fewDescriptions = 8                   // so many requests are cheaper than a second listing, and lookups one by one
	namesFor        = MaxAge(time.Minute) // at most: neither events nor the refresh follow an unloaded directory
	longestLink     = 4095
)

// Name is an entry of a directory that is not loaded.
type Name struct {
	Name           string
	Dir, MayBeLink bool
}

// namesInstead decides at the first page of a load, with so many files to describe, whether it keeps only the names. It returns their list.
func (p *pass) namesInstead(ld *load, files int) (names *nameList) {
	possible := files > fewDescriptions && p.sorted && p.onlyInStore(p.root)
	ld.update(func(to *progress) {
		if to.names = nil; possible && files > ld.attributes {
			to.names = p.newNames(p.after)
		}
		names = to.names
	})
	return names
}

func (p *pass) newNames(after string) *nameList {
	names := &nameList{began: p.began, record: p.record, after: after, start: after}
	names.cursor.Admit(after)
	return names
}

// keepNames caches the whole list of a directory. If it differs from the last one, the directory gets a new time, unless it has got one since.
func (p *pass) keepNames(ctx context.Context, dir metastore.Resolution, names *nameList) error {
	now, _, err := p.store.Get(dir.Inode.ID)
	if last := p.names.get(dir.Inode.ID); err == nil && last != nil && last.status == now.StatusTime && !last.sameNames(names) {
		if err := p.LoadEntries(ctx, p.look, dir, metastore.LoadEntries{Header: p.header, OtherNames: true}); err != nil {
			return err
		}
		now, _, err = p.store.Get(dir.Inode.ID)
	}
	if err == nil { // or it has been removed
		names.status = now.StatusTime
		p.names.put(dir.Inode.ID, names)
	}
	return nil
}

// addsToNames reports whether one of some entries is neither in the namespace, nor in the last list of their directory's names.
func (l *Syncer) addsToNames(dir metastore.Resolution, entries []metastore.Entry) bool {
	last := l.names.get(dir.Inode.ID)
	return last != nil && slices.ContainsFunc(entries, func(e metastore.Entry) bool {
		if last.contains(e.Name) {
			return false
		}
		r, err := l.store.Resolve(metastore.ChildPath(dir.Path, e.Name))
		return err == nil && r.Inode == nil && !r.Pending
	})
}

// cachedNames returns the last list of the names of an unloaded directory, and whether it is no older than max.
func (l *Syncer) cachedNames(r metastore.Resolution, max MaxAge) (names *nameList, fresh bool) {
	if names = l.names.get(r.Inode.ID); names == nil || !l.onlyInStore(r) {
		return nil, false
	}
	return names, names.fresh(max, l.store.LastRecord())
}

// onlyInStore reports whether a directory is not loaded, and the store's listing of it lacks nothing that the namespace has.
func (l *Syncer) onlyInStore(r metastore.Resolution) bool {
	if r.Inode.ChildrenLoaded || r.Pending || l.store.LastTouching(r.Mount.ID, r.Rel) != 0 {
		return false
	}
	for n, err := range diff.Children(l.store, r.Inode.ID, "") {
		if err != nil || n.MountID != 0 || n.Persistence != metastore.Persisted || !n.Completed {
			return false
		}
	}
	return true
}

// loadIfWanted is called before a missing name is looked up. It loads a directory of which only the names were listed, once the lookups of
// its files have taken as long as that will. It reports whether it has.
func (l *Syncer) loadIfWanted(ctx context.Context, r metastore.Resolution, name string) bool {
	if r.Deepest.ChildrenLoaded || !l.names.get(r.Deepest.ID).countLookup(name) {
		return false
	}
	dir, err := l.store.Resolve(r.DeepestPath)
	if err == nil {
		_, err = l.List(ctx, dir, AnyAge)
	}
	return err == nil // or the lookup reports it
}
