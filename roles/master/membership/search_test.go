package membership

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// What a master with an empty folder does, from what the others say.
func TestDecideBootstrap(t *testing.T) {
	masters := []Member{{Journal: "a:1"}, {Journal: "b:1"}, {Journal: "c:1"}}
	newborn := func(journal string) *clusterpb.Peer { return &clusterpb.Peer{JournalAddress: journal} }
	of := func(cluster uint64, members ...uint64) *clusterpb.Peer {
		p := &clusterpb.Peer{ClusterId: cluster}
		for _, id := range members {
			p.Members = append(p.Members, &clusterpb.Member{Id: id})
		}
		return p
	}
	refusing := of(7, 1)
	refusing.Refused = "not among the masters"
	for name, test := range map[string]struct {
		self  string
		heard []*clusterpb.Peer
		how   Mode
		waits string
	}{
		"alone of three":                      {"a:1", nil, Resume, "1 of 3"},
		"the first, with a second":            {"a:1", []*clusterpb.Peer{newborn("b:1")}, Create, ""},
		"the second, with the first":          {"b:1", []*clusterpb.Peer{newborn("a:1")}, Resume, "a:1 to create"},
		"the second and third, no first":      {"b:1", []*clusterpb.Peer{newborn("c:1")}, Resume, "a:1 to create"},
		"the first, but there is a cluster":   {"a:1", []*clusterpb.Peer{newborn("b:1"), of(7, 1)}, Resume, "leader of cluster"},
		"the first lacks the backup":          {"a:1", []*clusterpb.Peer{{JournalAddress: "b:1", Refused: "b:1 has a backup"}}, Resume, "the same --restore"},
		"taken in":                            {"a:1", []*clusterpb.Peer{newborn("b:1"), of(7, 1, 9)}, Join, ""},
		"not wanted":                          {"a:1", []*clusterpb.Peer{refusing}, Resume, "not among the masters"},
		"two clusters":                        {"a:1", []*clusterpb.Peer{of(7, 1), of(8, 2)}, Resume, "several"},
		"two clusters, and taken in by one":   {"a:1", []*clusterpb.Peer{of(7, 1), of(8, 2, 9)}, Join, ""},
		"a majority was emptied, one was not": {"a:1", []*clusterpb.Peer{newborn("b:1"), of(7, 5)}, Resume, "leader of cluster"},
	} {
		me := &clusterpb.Peer{MemberId: 9, JournalAddress: test.self}
		b := decideBootstrap(me, masters, test.heard)
		if b.mode != test.how || !strings.Contains(b.waitingFor, test.waits) {
			t.Errorf("%s: %+v", name, b)
		}
	}
	if b := decideBootstrap(&clusterpb.Peer{MemberId: 9, JournalAddress: "a:1"}, masters[:1], nil); b.mode != Create {
		t.Errorf("a single master: %+v", b)
	}
}

// Whose state is the odd one: not that of the majority, or, without one, not the leader's.
func TestDecideDiverged(t *testing.T) {
	peer := func(id uint64, sums ...string) *clusterpb.Peer {
		p := &clusterpb.Peer{MemberId: id}
		for i, sum := range sums {
			if sum != "" {
				p.States = append(p.States, &clusterpb.StateHash{Commands: uint64(i + 1), Sum: []byte(sum)})
			}
		}
		return p
	}
	for name, test := range map[string]struct {
		peers []*clusterpb.Peer
		want  []uint64
	}{
		"all equal":                       {[]*clusterpb.Peer{peer(1, "a", "b"), peer(2, "a", "b"), peer(3, "a", "b")}, nil},
		"one is behind":                   {[]*clusterpb.Peer{peer(1, "a", "b"), peer(2, "a", "b"), peer(3, "a")}, nil},
		"a follower":                      {[]*clusterpb.Peer{peer(1, "a", "b"), peer(2, "a", "x"), peer(3, "a", "b")}, []uint64{2}},
		"the leader":                      {[]*clusterpb.Peer{peer(1, "a", "x"), peer(2, "a", "b"), peer(3, "a", "b")}, []uint64{1}},
		"two met, no majority":            {[]*clusterpb.Peer{peer(1, "a"), peer(2, "x")}, []uint64{2}},
		"two met, the leader is not here": {[]*clusterpb.Peer{peer(2, "a"), peer(3, "x")}, nil},
		"all differ":                      {[]*clusterpb.Peer{peer(1, "a"), peer(2, "x"), peer(3, "y")}, []uint64{2, 3}},
		"a learner":                       {[]*clusterpb.Peer{peer(1, "a"), peer(2, "a"), peer(4, "x")}, []uint64{4}},
		"once wrong, told once":           {[]*clusterpb.Peer{peer(1, "a", "b"), peer(2, "x", "y"), peer(3, "a", "b")}, []uint64{2}},
	} {
		var got []uint64
		for _, d := range decideDiverged(test.peers, []uint64{1, 2, 3}, 1) {
			got = append(got, d.member)
		}
		slices.Sort(got)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Two processes of one member are found out, and a restart is not taken for that.
func TestIncarnations(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(1e9+int64(s), 0) }
	l := newIncarnations(time.Second)
	for i, step := range []struct {
		life    uint64
		at      int
		refused bool
	}{
		{1, 0, false},
		{2, 10, false}, // restarted
		{1, 11, true},  // what was still on its way
		{2, 12, false},
		{1, 20, true}, // it lives
		{2, 21, true}, // so neither is believed
		{1, 29, true},
		{2, 38, true},
		{2, 40, false}, // the other has been silent
		{3, 41, false},
		{4, 60, false}, // a copy of 3 is started ...
		{3, 61, true},
		{4, 65, false},
		{3, 66, true},
		{3, 74, true},
		{3, 76, false}, // ... and was stopped
		{4, 77, true},
	} {
		if err := l.check(7, step.life, at(step.at)); (err != nil) != step.refused || err != nil && !errors.Is(err, syscall.EPERM) {
			t.Errorf("step %d: %v", i, err)
		}
		if twins := l.duplicated(at(step.at)); (step.at >= 20 && step.at < 39 || step.at >= 66 && step.at < 76) && !slices.Equal(twins, []uint64{7}) {
			t.Errorf("step %d: twins %v", i, twins)
		}
	}
}
