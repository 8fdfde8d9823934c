package snapshots

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"syscall"
	"testing"

	"goosefs/metastore"
	"goosefs/ufs/frozen"
)

func TestNarrowForATeam(t *testing.T) {
	team := rights{Mode: 0o750, Owner: "root", Group: "ml"}
	if got := narrow(rights{Mode: 0o755, Owner: "root", Group: "root"}, []rights{team}, func(string) []string { return nil }); !reflect.DeepEqual(got, team) {
		t.Errorf("%+v", got)
	}
}

func TestNarrowAdmitsNobodyNew(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	users, groups := []string{"", "a", "b", "c", "ab", "ac", "bc", "abc"}, []string{"a", "b", "c"}
	groupsOf := func(user string) (all []string) { // a user's name spells them
		for _, group := range user {
			all = append(all, string(group))
		}
		return all
	}
	pick := func() rights {
		n := metastore.Inode{Mode: random.Uint32N(0o1000), Owner: users[1+random.IntN(7)], Group: groups[random.IntN(3)]}
		if random.IntN(2) == 0 {
			n.ACL = []metastore.ACLEntry{
				{Kind: metastore.ACLNamedUser, Name: users[1+random.IntN(7)], Rights: random.Uint32N(8)},
				{Kind: metastore.ACLOwningGroup, Rights: random.Uint32N(8)},
				{Kind: metastore.ACLNamedGroup, Name: groups[random.IntN(3)], Rights: random.Uint32N(8)},
			}
		}
		return rightsOf(&n)
	}
	for range 3000 {
		root, above := pick(), []rights{pick(), pick()}[:1+random.IntN(2)]
		narrowed := narrow(root, above, groupsOf)
		for _, user := range users {
			of := func(r rights) uint32 { return r.grants().ofUser(user, groupsOf(user)) }
			had := of(root)
			if slices.ContainsFunc(above, func(dir rights) bool { return of(dir)&search == 0 }) {
				had = 0
			}
			if has := of(narrowed); has&^had != 0 || has != had && (user == root.Owner || user == above[0].Owner || user == "") {
				t.Fatalf("%q had %o of %+v below %+v, and has %o of %+v", user, had, root, above, has, narrowed)
			}
		}
	}
}

func TestLimits(t *testing.T) {
	one := frozen.Snapshot{Creator: "ann", Files: 1}
	full := slices.Repeat([]metastore.Mount{{UFS: one.URI(), Options: one.Options()}}, mostSnapshots)
	for i, c := range []struct {
		mounts []metastore.Mount
		next   frozen.Snapshot
		want   error
	}{
		{full[1:], one, nil},
		{full, one, syscall.EDQUOT},
		{full[:1], frozen.Snapshot{Creator: "ann", Files: mostFiles}, syscall.EDQUOT},
		{full, frozen.Snapshot{Creator: "bob", Files: mostFiles}, nil},
		{full, frozen.Snapshot{Files: 2 * mostFiles}, nil},
	} {
		if err := checkLimits(c.mounts, c.next); !errors.Is(err, c.want) {
			t.Errorf("%d: %v, want %v", i, err, c.want)
		}
	}
}
