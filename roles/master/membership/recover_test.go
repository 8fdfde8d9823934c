package membership

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

func TestDecideRecovery(t *testing.T) {
	type peers = []*clusterpb.Peer
	const plan, ifGone, force = clusterpb.RecoverRequest_PLAN, clusterpb.RecoverRequest_IF_GONE, clusterpb.RecoverRequest_FORCE
	empty := func(name string) *clusterpb.Peer { return &clusterpb.Peer{JournalAddress: name, MemberId: 99} }
	kept := func(name string, term, index uint64, edits ...func(*clusterpb.Peer)) *clusterpb.Peer {
		p := &clusterpb.Peer{
			JournalAddress: name, Address: name + "-rpc", ClusterId: 7, MemberId: uint64(name[0]),
			Recovery: &clusterpb.Recovery{Epoch: 5}, Last: &clusterpb.Position{Term: term, Index: index},
		}
		for _, edit := range edits {
			edit(p)
		}
		return p
	}
	for name, c := range map[string]struct {
		members  string // b decides; a capital is a learner
		answered peers
		mode     clusterpb.RecoverRequest_Mode
		want     string // the journals and a better master, or a part of the refusal
		errno    syscall.Errno
	}{
		"two are empty":           {"abc", peers{empty("a"), empty("c")}, ifGone, "KEPT GONE GONE", 0},
		"one is silent":           {"abc", peers{empty("a")}, ifGone, "c may still have", syscall.EBUSY},
		"one is silent, planned":  {"abc", peers{empty("a")}, plan, "KEPT GONE UNKNOWN", 0},
		"both are silent, forced": {"abc", nil, force, "KEPT UNKNOWN UNKNOWN", 0},
		"a majority runs":         {"abc", peers{kept("a", 2, 9), empty("c")}, force, "2 of 3 masters run", syscall.EALREADY},
		"another knows a leader":  {"abcde", peers{kept("a", 2, 9, func(p *clusterpb.Peer) { p.Leader = 'e' })}, force, "a knows a leader", syscall.EALREADY},
		"another cluster":         {"abc", peers{kept("a", 2, 9, func(p *clusterpb.Peer) { p.ClusterId = 8 })}, force, "another cluster", syscall.EPERM},
		"an earlier epoch":        {"abc", peers{kept("a", 9, 99, func(p *clusterpb.Peer) { p.Recovery.Epoch, p.Leader = 4, 'a' }), empty("c")}, ifGone, "KEPT GONE GONE", 0},
		"a shorter journal":       {"abcde", peers{kept("a", 2, 9), empty("c"), empty("d"), empty("e")}, ifGone, "KEPT KEPT GONE GONE GONE", 0},
		"a longer journal":        {"abcde", peers{kept("c", 2, 11)}, force, "KEPT UNKNOWN KEPT UNKNOWN UNKNOWN c-rpc", 0},
		"a later term":            {"abcde", peers{kept("c", 3, 5)}, force, "KEPT UNKNOWN KEPT UNKNOWN UNKNOWN c-rpc", 0},
		"equal, and first":        {"abcde", peers{kept("c", 2, 10)}, force, "KEPT UNKNOWN KEPT UNKNOWN UNKNOWN", 0},
		"equal, and second":       {"abcde", peers{kept("a", 2, 10)}, force, "KEPT KEPT UNKNOWN UNKNOWN UNKNOWN a-rpc", 0},
		"one is starting":         {"abcde", peers{kept("a", 0, 0, func(p *clusterpb.Peer) { p.Last = nil }), empty("c"), empty("d"), empty("e")}, ifGone, "a may still have", syscall.EBUSY},
		"one joined unheard of":   {"abc", peers{kept("a", 3, 20, func(p *clusterpb.Peer) { p.MemberId = 1 }), empty("c")}, ifGone, "KEPT KEPT GONE a-rpc", 0},
		"a learner has no vote":   {"abC", peers{empty("a"), kept("c", 2, 9)}, ifGone, "KEPT GONE KEPT", 0},
		"no journal yet":          {"", nil, force, "has not received", syscall.ENODATA},
		"a mode of a later one":   {"abc", nil, 9, "upgrade", syscall.ENOTSUP},
	} {
		me := kept("b", 2, 10)
		var others []string
		for _, letter := range c.members {
			addr := strings.ToLower(string(letter))
			me.Members = append(me.Members, &clusterpb.Member{Id: uint64(addr[0]), JournalAddress: addr, Learner: addr != string(letter)})
			if addr != "b" {
				others = append(others, addr)
			}
		}
		decided, err := decideRecovery(me, others, c.answered, c.mode)
		got := ""
		for _, m := range decided.GetMembers() {
			got += fmt.Sprint(m.GetJournal(), " ")
		}
		got = strings.TrimSpace(got + decided.GetBetter())
		if c.errno == 0 && (err != nil || got != c.want) || c.errno != 0 && (!errors.Is(err, c.errno) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestKeptAll(t *testing.T) {
	r := raftlog.Recovery{Epoch: 9, Before: 5, Last: raftlog.Position{Term: 2, Index: 10}}
	for _, c := range []struct {
		epoch, term, index uint64
		want               bool
	}{{5, 2, 10, true}, {5, 1, 30, true}, {5, 2, 11, false}, {5, 3, 1, false}, {0, 1, 1, false}} {
		if got := KeptAll(r, c.epoch, raftlog.Position{Term: c.term, Index: c.index}); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// Two masters with empty folders found no cluster just because the third one misses a call.
func TestSearchWaitsForSilentMaster(t *testing.T) {
	masters := []Member{{Journal: "a"}, {Journal: "b"}, {Journal: "c"}}
	b, emptyC, fullC := &clusterpb.Peer{JournalAddress: "b"}, &clusterpb.Peer{JournalAddress: "c"}, &clusterpb.Peer{JournalAddress: "c", ClusterId: 7}
	var s search
	founds := func(second int64, answered ...*clusterpb.Peer) bool {
		step := decideBootstrap(&clusterpb.Peer{JournalAddress: "a", MemberId: 1}, masters, answered)
		return s.restrain(step, []string{"b", "c"}, answered, time.Unix(second, 0), 5*time.Second).mode == Create
	}
	if founds(0) || founds(100, b) || founds(104, b) || !founds(105, b) {
		t.Error("a master that never answered is not waited for as long as the grace lasts")
	}
	if founds(106, b, fullC) || founds(107, b) || founds(9999, b) {
		t.Error("a master that had a journal is not waited for")
	}
	if !founds(10000, b, emptyC) {
		t.Error("all are empty, and no cluster is founded")
	}
}

func TestJoinLatestEpoch(t *testing.T) {
	of := func(epoch uint64, member uint64) *clusterpb.Peer {
		return &clusterpb.Peer{ClusterId: 7, Recovery: &clusterpb.Recovery{Epoch: epoch}, Members: []*clusterpb.Member{{Id: member}}}
	}
	me, masters := &clusterpb.Peer{MemberId: 9, JournalAddress: "a"}, []Member{{Journal: "a"}, {Journal: "b"}, {Journal: "c"}}
	if b := decideBootstrap(me, masters, []*clusterpb.Peer{of(0, 9), of(5, 1)}); b.mode != Resume {
		t.Errorf("it joins a fenced master: %+v", b)
	}
	if b := decideBootstrap(me, masters, []*clusterpb.Peer{of(0, 9), of(5, 9)}); b.mode != Join || b.recovery.Epoch != 5 {
		t.Errorf("it does not join the recovered cluster: %+v", b)
	}
}
