package wire

import (
	"iter"
	"maps"
	"path"
	"strings"
	"time"
)

// Mounts and their leader must agree on which changes a subscription covers, and on how long each side waits
// for the other. This file has both. It does no I/O and takes no locks.

// The durations are safe only if YieldWithin + SessionLease < DemandWait < SharedFor. A demand may take a lease to arrive, so the left side says
// that a mount which publishes in time comes before the waiting patch. The right side says that the patch is applied while its pages
// still count as shared.
const (
	// SessionLease is how long a mount trusts its caches after it has asked for a lease, and so how long a silent mount delays a change.
	SessionLease = 3 * time.Second
	// YieldWithin is how long a mount may take to publish its changes after a demand has arrived.
	YieldWithin = 6 * time.Second
	// DemandWait bounds the leader's wait for a mount that keeps its lease, but does not publish.
	DemandWait = 10 * time.Second
	// SharedFor is the least time for which a mount treats the pages of another host's patch as shared.
	SharedFor = 15 * time.Second
)

// SubscriptionScope says which changes around a directory a subscription covers. Each scope includes the ones before it, and all include a change
// of the directory itself or of one above it. The numbers are those of the wire.
type SubscriptionScope uint8

// The scopes.
const (
	ScopeEntries SubscriptionScope = iota + 1 // the directory's entries, except for the times that subdirectories get from their own entries
	ScopeListing                              // those times too
	ScopeTree                                 // everything below the directory
)

// Subscription is a mount's interest in a directory.
type Subscription struct {
	Dir   string // a clean, absolute path
	Scope SubscriptionScope
}

// These bound a set, and so the leader's memory and a mount's first report.
const (
	maxChildren = 64   // subscribed subdirectories of one directory
	maxSize     = 2048 // subscriptions
	maxPath     = 1024 // bytes
)

// SubscriptionSet is the subscriptions of one mount. What it covers only grows. The zero value is empty.
type SubscriptionSet struct {
	scopes   map[string]SubscriptionScope
	children map[string]int // subscriptions directly below a directory
	below    map[string]int // and at any depth
}

// ancestors yields the directories above a clean path, deepest first.
func ancestors(p string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for len(p) > 1 {
			p = p[:max(1, strings.LastIndexByte(p, '/'))]
			if !yield(p) {
				return
			}
		}
	}
}

// RelativePath returns the rest of a path that is dir or below it: empty, or beginning with a slash.
func RelativePath(p, dir string) (rest string, ok bool) {
	if p == dir {
		return "", true
	}
	rest, ok = strings.CutPrefix(p, strings.TrimSuffix(dir, "/"))
	return rest, ok && strings.HasPrefix(rest, "/")
}

// Covers reports whether the set covers all that a subscription would.
func (s *SubscriptionSet) Covers(sub Subscription) bool {
	if s.scopes[sub.Dir] >= sub.Scope {
		return true
	}
	for dir := range ancestors(sub.Dir) {
		if s.scopes[dir] == ScopeTree {
			return true
		}
	}
	return false
}

// CoversAttributes reports whether the set covers all attributes of what is at a path, even if that is a directory.
func (s *SubscriptionSet) CoversAttributes(p string) bool {
	return s.scopes[path.Dir(p)] >= ScopeListing || s.Covers(Subscription{p, ScopeEntries})
}

// Widen returns the subscription to add in order to cover sub. That is sub itself, or a tree above it if the set would grow too large.
func (s *SubscriptionSet) Widen(sub Subscription) Subscription {
	if s.scopes[sub.Dir] != 0 {
		return sub
	}
	for len(sub.Dir) > maxPath {
		sub = Subscription{path.Dir(sub.Dir), ScopeTree}
	}
	if parent := path.Dir(sub.Dir); s.children[parent] >= maxChildren {
		return Subscription{parent, ScopeTree}
	}
	if len(s.scopes) < maxSize {
		return sub
	}
	for dir := range ancestors(sub.Dir) {
		if s.below[dir] >= maxChildren {
			return Subscription{dir, ScopeTree}
		}
	}
	return sub
}

// replaces reports whether a subscription makes others of the set redundant.
func (s *SubscriptionSet) replaces(sub Subscription) bool {
	return sub.Scope == ScopeTree && s.below[sub.Dir] > 0
}

// Add adds a subscription, and drops those that it makes redundant.
func (s *SubscriptionSet) Add(sub Subscription) {
	if s.Covers(sub) {
		return
	}
	if s.scopes == nil {
		s.scopes, s.children, s.below = map[string]SubscriptionScope{}, map[string]int{}, map[string]int{}
	}
	if s.replaces(sub) {
		maps.DeleteFunc(s.scopes, func(dir string, _ SubscriptionScope) bool {
			_, inside := RelativePath(dir, sub.Dir)
			return inside
		})
		clear(s.children)
		clear(s.below)
		for dir := range s.scopes {
			s.count(dir)
		}
	}
	if s.scopes[sub.Dir] == 0 {
		s.count(sub.Dir)
	}
	s.scopes[sub.Dir] = sub.Scope
}

func (s *SubscriptionSet) count(dir string) {
	if dir != "/" {
		s.children[path.Dir(dir)]++
	}
	for above := range ancestors(dir) {
		s.below[above]++
	}
}

// All yields the subscriptions, in no order.
func (s *SubscriptionSet) All() iter.Seq[Subscription] {
	return func(yield func(Subscription) bool) {
		for dir, scope := range s.scopes {
			if !yield(Subscription{dir, scope}) {
				return
			}
		}
	}
}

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
