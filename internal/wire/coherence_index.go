package wire

import (
	"iter"
	"maps"
	"path"
)

// inside is the index's key for all subscriptions at or below a directory.
const inside SubscriptionScope = 0

// SubscriptionIndex has the subscriptions of all mounts. The cost of a query depends on the depth of the path and on the mounts that it finds, but
// not on the other mounts. Queries add their results to a set of the caller. The zero value is empty.
type SubscriptionIndex[M comparable] struct {
	sets   map[M]*SubscriptionSet
	mounts map[Subscription]map[M]bool
}

// keys yields the entries of the index for one subscription.
func keys(sub Subscription) iter.Seq[Subscription] {
	return func(yield func(Subscription) bool) {
		for scope := inside; scope <= sub.Scope; scope++ {
			if !yield(Subscription{sub.Dir, scope}) {
				return
			}
		}
		for dir := range ancestors(sub.Dir) {
			if !yield(Subscription{dir, inside}) {
				return
			}
		}
	}
}

// Add subscribes a mount. The subscription is widened if the mount has too many.
func (x *SubscriptionIndex[M]) Add(mount M, sub Subscription) {
	if x.sets == nil {
		x.sets, x.mounts = map[M]*SubscriptionSet{}, map[Subscription]map[M]bool{}
	}
	set := x.sets[mount]
	if set == nil {
		set = &SubscriptionSet{}
		x.sets[mount] = set
	}
	if set.Covers(sub) {
		return
	}
	sub = set.Widen(sub)
	if !set.replaces(sub) {
		set.Add(sub)
		x.link(mount, sub)
		return
	}
	x.Remove(mount)
	set.Add(sub)
	x.sets[mount] = set
	for sub := range set.All() {
		x.link(mount, sub)
	}
}

func (x *SubscriptionIndex[M]) link(mount M, sub Subscription) {
	for key := range keys(sub) {
		if x.mounts[key] == nil {
			x.mounts[key] = map[M]bool{}
		}
		x.mounts[key][mount] = true
	}
}

// Remove drops all subscriptions of a mount.
func (x *SubscriptionIndex[M]) Remove(mount M) {
	set := x.sets[mount]
	if set == nil {
		return
	}
	delete(x.sets, mount)
	for sub := range set.All() {
		for key := range keys(sub) {
			delete(x.mounts[key], mount)
			if len(x.mounts[key]) == 0 {
				delete(x.mounts, key)
			}
		}
	}
}

// Covering finds the mounts whose subscriptions cover sub.
func (x *SubscriptionIndex[M]) Covering(sub Subscription, found map[M]bool) {
	maps.Copy(found, x.mounts[sub])
	for dir := range ancestors(sub.Dir) {
		maps.Copy(found, x.mounts[Subscription{dir, ScopeTree}])
	}
}

// Inside finds the mounts that may have cached something below a path.
func (x *SubscriptionIndex[M]) Inside(p string, found map[M]bool) {
	x.Covering(Subscription{p, inside}, found)
}

// Affected finds the mounts that may have cached what is at a path, or anything below it.
func (x *SubscriptionIndex[M]) Affected(p string, found map[M]bool) {
	x.Inside(p, found)
	maps.Copy(found, x.mounts[Subscription{path.Dir(p), ScopeEntries}])
}
