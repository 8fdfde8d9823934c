package wire

import (
	"iter"
	"maps"
	"path"
	"strings"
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
