package membership

import (
	"slices"
	"testing"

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
