package metasync

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/forget"
	"goosefs/roles/master/internal/sources"
	"goosefs/ufs"
)

// Loading a directory whose files have attributes costs a request for each. A caller that wants only the names gets them from the bucket's
// listing instead, and the directory stays unloaded. So the namespace never has an inode whose attributes were skipped.

const (
	fewDescriptions = 8                   // so many requests are cheaper than a second listing, and lookups one by one
	namesFor        = MaxAge(time.Minute) // at most: neither events nor the refresh follow an unloaded directory
	longestLink     = 4095
)

// errNamesOnly ends the loading of a directory whose names were put into the [nameCache] instead.
var errNamesOnly = errors.New("only the names were listed")

// namesOnly is the key of a context whose listing may end with errNamesOnly.
type namesOnly struct{}

// Name is an entry of a directory that is not loaded.
type Name struct {
	Name           string
	Dir, MayBeLink bool
}

// Names returns the sorted names of a directory that is expensive to load. Otherwise it returns none, and the age with which
// [Syncer.Listing] is to go on.
func (l *Syncer) Names(ctx context.Context, p string, max MaxAge) ([]Name, MaxAge, error) {
	age, record := namesFor, l.store.LastRecord()
	if max >= 0 {
		age = min(age, max)
	}
	since := age.since(time.Now())
	for range Tries {
		r, err := l.store.Resolve(p)
		if err != nil || !decideList(r, min(max, AnyAge), l.now()) || !l.onlyInStore(r) {
			return nil, max, err
		}
		l.Uses.HoldUntil(ctx, r.Path, forget.Entries)
		last := l.names.get(r.Inode.ID)
		if last != nil && last.record >= record && !last.began.Before(since) {
			return last.names, max, nil
		}
		err = l.sources.Await(ctx, r.Mount, last != nil && max != 0, func(ctx context.Context) error {
			return l.shareOnce(ctx, "list "+r.Path, since, func(ctx context.Context) error {
				return l.syncDirectory(context.WithValue(ctx, namesOnly{}, true), r.Path)
			})
		})
		switch {
		case last != nil && max != 0 && sources.OutOfReach(err):
			return last.names, max, nil
		case errors.Is(err, errNamesOnly), errors.Is(err, errAnswered):
		case max.Refreshed(): // which has to learn that the directory is in use
			return nil, max, err
		default:
			return nil, AnyAge, err // it has just been loaded
		}
	}
	return nil, max, nil
}

// onlyInStore reports whether the store's listing of a directory lacks nothing that the namespace has.
func (l *Syncer) onlyInStore(r metastore.Resolution) bool {
	list, err := l.store.Listing(r.Path)
	if err != nil || r.Pending || l.store.LastTouching(r.Mount.ID, r.Rel) != 0 {
		return false
	}
	for n := range list.Children() {
		if n.MountID != 0 || n.Persistence != metastore.Persisted || !n.Completed {
			return false
		}
	}
	return true
}

// listSource lists a directory in its source. For [Syncer.Names] the first page decides whether it yields only errNamesOnly.
func (l *Syncer) listSource(ctx context.Context, u ufs.UFS, r metastore.Resolution) iter.Seq2[ufs.Info, error] {
	keeper, list := ufs.KeeperOf(u), &nameList{began: time.Now(), record: l.store.LastRecord()}
	if ctx.Value(namesOnly{}) == nil || keeper == nil || !l.onlyInStore(r) {
		return u.List(ctx, r.Rel)
	}
	return func(yield func(ufs.Info, error) bool) {
		next, stop := iter.Pull2(u.List(ctx, r.Rel))
		defer stop()
		var page []ufs.Info
		info, err, more := next()
		for ; more && err == nil && len(page) < listPage; info, err, more = next() {
			page = append(page, info)
		}
		files := 0
		if err == nil {
			err = keeper.Describe(ctx, r.Rel, page, list.began, func(info ufs.Info) bool {
				if !info.Dir {
					files++
				}
				return false
			})
		}
		take, end := func(info ufs.Info) bool { return yield(info, nil) }, error(nil)
		if files > fewDescriptions {
			take, end = list.add, errNamesOnly
		}
		for _, info := range page {
			if err == nil && !take(info) {
				return
			}
		}
		for ; more && err == nil; info, err, more = next() {
			if !take(info) {
				return
			}
		}
		if err == nil && end != nil {
			slices.SortFunc(list.names, func(a, b Name) int { return strings.Compare(a.Name, b.Name) })
			l.names.put(r.Inode.ID, list)
			err = end
		}
		if err != nil {
			yield(ufs.Info{}, err)
		}
	}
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
