package writeback

import (
	"path"
	"slices"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// A store that lists late corrects its listings for the changes that were made through it ([ufs.LateLister]). What a former leader
// did, or this one before the mount's options changed, it cannot know. So the keys that it changes are logged with the steps of their
// records ([metastore.RecentKey]), and its successor is told of them. That leaves the work of tries that never ended.
// For as long as listings may lack that, a move or a removal of a directory tells the store the names that the namespace and
// the log know, and a listing changes the namespace only if a lookup agrees (confirm_listing.go).

// firstUse is when a leadership first used one instance of the store of a mount.
type firstUse struct {
	store    ufs.LateLister
	at       time.Time
	informed *sync.Once // of the recent keys
}

// lagging returns the store of a mount if its listings may lack changes that it does not know of, and otherwise nil. The first call tells
// the store which keys were changed before its time.
func (l *Log) lagging(mount int64, u ufs.UFS) ufs.LateLister {
	late, able := u.(ufs.LateLister)
	if !able || !late.ListsLate() {
		return nil
	}
	l.mu.Lock()
	if l.mu.firstUses[mount].store != late {
		l.mu.firstUses[mount] = firstUse{late, time.Now(), new(sync.Once)}
	}
	first := l.mu.firstUses[mount]
	l.mu.Unlock()
	first.informed.Do(func() {
		late.TakeChanged()
		names, _ := l.Store.RecentKeys(mount, time.Now()) // a closed store takes no listing either
		late.Recheck(names...)
	})
	if time.Since(first.at) > ufs.ListingLag {
		return nil
	}
	return late
}

// mostRecentKeys is how many keys go into one command.
const mostRecentKeys = 2000

// takeRecentKeys returns the keys that stores have changed since the last call, for the next Advance. It logs those that are too many.
func (l *Log) takeRecentKeys() (keys []metastore.RecentKey, err error) {
	l.mu.Lock()
	for mount, first := range l.mu.firstUses {
		for _, name := range first.store.TakeChanged() {
			keys = append(keys, metastore.RecentKey{Mount: mount, Name: name})
		}
	}
	l.mu.Unlock()
	for ; len(keys) > mostRecentKeys && err == nil; keys = keys[mostRecentKeys:] {
		_, err = l.Leader.ProposeReserved(l.ctx, metastore.Advance{Header: l.Leader.Header(), Recent: keys[:mostRecentKeys]})
	}
	return keys, err
}

// recheckKnown has the listings of a task's directories include every name that is known in them.
func (t *try) recheckKnown(s store, k *task) error {
	late := t.lagging(t.mount.ID, s.plain)
	if late == nil {
		return nil
	}
	return t.eachKnown(k.Record, func(rest string) {
		if k.From != "" {
			late.Recheck(k.From + rest)
		}
		if k.From == "" || !k.first || k.Copied {
			late.Recheck(k.Name + rest)
		}
	})
}

// eachKnown calls do for the directory of a record and for all that may be in it, with the rest of each name: "/" for the directory
// itself, "/a/" for a directory in it, "/a/b" for a file. It errs towards too many names.
func (l *Log) eachKnown(r *metastore.Record, do func(rest string)) error {
	dir := r.File
	if r.Copied { // the record no longer names it
		if now, err := l.Store.Resolve(l.pathOf(r)); err == nil && now.Inode != nil {
			dir = now.Inode.ID
		}
	}
	if err := l.eachBelow(dir, "/", do); err != nil || r.Kind != metastore.Move {
		return err
	}
	var moves []*metastore.Record // of directories, since r
	for _, later := range l.Store.Records(r.Mount) {
		if later.Seq <= r.Seq {
			continue
		}
		for _, name := range later.Names() {
			name = nameBefore(name, moves)
			if !metastore.PathWithin(name, r.Name) || name == r.Name && (!later.Dir || later.File == dir) {
				continue
			}
			if !later.Dir {
				do(name[len(r.Name):])
			} else if err := l.eachBelow(later.File, name[len(r.Name):]+"/", do); err != nil {
				return err
			}
		}
		if later.Kind == metastore.Move && later.Dir {
			moves = append(moves, later)
		}
	}
	return nil
}

// nameBefore returns what a name was called before some moves of directories.
func nameBefore(name string, moves []*metastore.Record) string {
	for _, move := range slices.Backward(moves) {
		if metastore.PathWithin(name, move.Name) {
			name = move.From + name[len(move.Name):]
		}
	}
	return name
}

// knownPage is how many children of a directory are read at once.
const knownPage = 1000

// eachBelow calls do for a directory, whose name ends in a slash, and for all that the namespace has below it. dir may be 0.
func (l *Log) eachBelow(dir int64, name string, do func(name string)) error {
	do(name)
	for after := ""; dir != 0; {
		children, err := l.Store.StoredChildren(dir, after, knownPage)
		if err != nil || len(children) == 0 {
			return err
		}
		for _, child := range children {
			after = child.Name
			switch {
			case child.MountID != 0:
			case child.Dir:
				err = l.eachBelow(child.ID, path.Join(name, child.Name)+"/", do)
			default:
				do(path.Join(name, child.Name))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
