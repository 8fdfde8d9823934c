package membership

import (
	"slices"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

func TestNeverJoined(t *testing.T) {
	members := map[uint64]*clusterpb.Peer{
		1: {JournalAddress: "m1", Listed: []string{"m1", "m2", "removed", "absent", "stranger"}},
		2: {JournalAddress: "moved", Listed: []string{"m1", "moved", "absent", "planned"}},
	}
	ever := []raftlog.Member{{Address: "m1"}, {Address: "m2"}, {Address: "removed"}}
	if got := neverJoined(members, ever, map[string]*clusterpb.Peer{"stranger": {}}); !slices.Equal(got, []string{"absent", "planned"}) {
		t.Errorf("got %v", got)
	}
	if got := neverJoined(members, nil, nil); got != nil {
		t.Errorf("a master without the journal names %v", got)
	}
}

// Who is to lead when the leader, master 1, has a disk that is full or slow.
func TestDecideTransfer(t *testing.T) {
	const (
		silent = 1 << iota // not met
		full               // disk
		slow               // disk
		gone               // not active
		learner
	)
	for name, c := range map[string]struct {
		of   [3]int
		slow time.Duration
		want transferDecision
	}{
		"all are well":                        {[3]int{0, 0, 0}, 0, transferDecision{}},
		"a full leader":                       {[3]int{full, 0, 0}, 0, transferDecision{false, 3, "the disk is full"}},
		"a full leader, a slow follower":      {[3]int{full, 0, slow}, 0, transferDecision{false, 2, "the disk is full"}},
		"a full leader, slow followers":       {[3]int{full, slow, slow}, 0, transferDecision{false, 3, "the disk is full"}},
		"a full leader, a silent follower":    {[3]int{full, silent, 0}, 0, transferDecision{false, 3, "the disk is full"}},
		"a full leader, others were not met":  {[3]int{full, silent, silent}, 0, transferDecision{}},
		"a full follower":                     {[3]int{0, full, 0}, 0, transferDecision{}},
		"two are full":                        {[3]int{full, full, 0}, 0, transferDecision{disksFull: true}},
		"two are full, not the leader":        {[3]int{0, full, full}, 0, transferDecision{disksFull: true}},
		"a slow leader":                       {[3]int{slow, 0, 0}, slowDiskLimit, transferDecision{false, 3, "the disk is slow"}},
		"a slow leader, not for long":         {[3]int{slow, 0, 0}, slowDiskLimit - 1, transferDecision{}},
		"a slow leader, a slow follower":      {[3]int{slow, 0, slow}, slowDiskLimit, transferDecision{false, 2, "the disk is slow"}},
		"all are slow":                        {[3]int{slow, slow, slow}, slowDiskLimit, transferDecision{}},
		"a slow leader, full and gone others": {[3]int{slow, full, gone}, slowDiskLimit, transferDecision{}},
		"a slow leader, a learner":            {[3]int{slow, gone, learner}, slowDiskLimit, transferDecision{}},
	} {
		var members []raftlog.MemberStatus
		met := make(map[uint64]*clusterpb.Peer)
		for i, is := range c.of {
			id := uint64(i + 1)
			members = append(members, raftlog.MemberStatus{
				Member: raftlog.Member{ID: id}, Active: is&gone == 0, Leader: id == 1, Learner: is&learner != 0,
			})
			if is&silent == 0 {
				met[id] = &clusterpb.Peer{MemberId: id, Full: is&full != 0, Slow: is&slow != 0}
			}
		}
		if got := decideTransfer(members, met, met[1], c.slow); got != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
