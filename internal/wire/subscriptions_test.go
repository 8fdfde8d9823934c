package wire

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestOrderOfDurations(t *testing.T) {
	if YieldWithin+SessionLease >= DemandWait || DemandWait >= SharedFor {
		t.Errorf("want %v + %v < %v < %v", YieldWithin, SessionLease, DemandWait, SharedFor)
	}
}

func TestWhoIsAffected(t *testing.T) {
	for _, c := range []struct {
		sub  Subscription
		path string
		want bool
	}{
		{Subscription{"/a/b", ScopeEntries}, "/a/b/f", true},
		{Subscription{"/a/b", ScopeEntries}, "/a/b", true},
		{Subscription{"/a/b", ScopeEntries}, "/a", true},
		{Subscription{"/a/b", ScopeEntries}, "/", true},
		{Subscription{"/a/b", ScopeEntries}, "/a/f", false},
		{Subscription{"/a/b", ScopeEntries}, "/a/bb/f", false},
		{Subscription{"/a/b", ScopeListing}, "/a/b/c/f", false},
		{Subscription{"/a/b", ScopeTree}, "/a/b/c/f", true},
		{Subscription{"/a/b", ScopeTree}, "/a/bb", false},
		{Subscription{"/", ScopeEntries}, "/f", true},
		{Subscription{"/", ScopeEntries}, "/a/f", false},
		{Subscription{"/", ScopeTree}, "/a/f", true},
	} {
		var x SubscriptionIndex[int]
		x.Add(1, c.sub)
		found := map[int]bool{}
		x.Affected(c.path, found)
		if found[1] != c.want {
			t.Errorf("%v is affected by %s: %t", c.sub, c.path, found[1])
		}
	}
}

func TestManyDirectoriesCollapseIntoTheirParent(t *testing.T) {
	var s SubscriptionSet
	s.Add(Subscription{"/other", ScopeEntries})
	for i := range maxChildren + 1 {
		s.Add(s.Widen(Subscription{fmt.Sprint("/classes/", i), ScopeEntries}))
	}
	if len(s.scopes) != 2 || s.scopes["/classes"] != ScopeTree || s.Covers(Subscription{"/", ScopeEntries}) {
		t.Errorf("the set is %v", s.scopes)
	}
	if got := s.Widen(Subscription{"/long/" + strings.Repeat("x", maxPath), ScopeEntries}); got != (Subscription{"/long", ScopeTree}) {
		t.Errorf("a long path becomes %v", got)
	}
}

// However subscriptions collapse, the leader covers all that the mount relies on, and both stay bounded.
func TestNoSubscriptionIsLost(t *testing.T) {
	for seed, fanOut := range []int{3, 10, 100} {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		var mount SubscriptionSet
		var leader SubscriptionIndex[int]
		var wanted []Subscription
		for range 3 * maxSize {
			sub := Subscription{Scope: ScopeEntries + SubscriptionScope(random.IntN(2))}
			for range 1 + random.IntN(8) {
				sub.Dir += fmt.Sprint("/", random.IntN(fanOut))
			}
			wanted = append(wanted, sub)
			if !mount.Covers(sub) {
				sub = mount.Widen(sub)
				mount.Add(sub)
				leader.Add(1, sub)
			}
		}
		for _, sub := range slices.AppendSeq(wanted, mount.All()) {
			found := map[int]bool{}
			leader.Covering(sub, found)
			if !mount.Covers(sub) || !found[1] {
				t.Fatalf("%v is covered by the mount: %t, by the leader: %t", sub, mount.Covers(sub), found[1])
			}
		}
		if len(mount.scopes) > maxSize || len(leader.sets[1].scopes) > maxSize {
			t.Errorf("the mount has %d subscriptions, the leader %d", len(mount.scopes), len(leader.sets[1].scopes))
		}
		leader.Remove(1)
		if len(leader.mounts)+len(leader.sets) > 0 {
			t.Errorf("%d keys are left", len(leader.mounts))
		}
	}
}
