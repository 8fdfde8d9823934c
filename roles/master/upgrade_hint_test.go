package master

import (
	"strings"
	"testing"

	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

func TestUpgradeHint(t *testing.T) {
	members := []raftlog.Member{{ID: 1, Address: "a"}, {ID: 2, Address: "b"}}
	for name, c := range map[string]struct {
		open  bool
		other *clusterpb.Peer
		want  string
	}{
		"the other runs 0.7 without TLS": {true, &clusterpb.Peer{MemberId: 2, Format: previousFormat}, "still open to every host"},
		"the other runs 0.7 with TLS":    {false, &clusterpb.Peer{MemberId: 2, Format: previousFormat}, "The upgrade from"},
		"only the other holds it back":   {false, &clusterpb.Peer{MemberId: 2, Format: Format, HoldsUpgrade: true}, "still open to every host"},
		"the other is silent":            {true, nil, "still open to every host"},
	} {
		got := upgradeHint(c.open, members, []*clusterpb.Peer{{MemberId: 1, Format: Format}, c.other})
		if !strings.Contains(got, c.want) || !strings.Contains(got, "waits for b.") {
			t.Errorf("%s: %s", name, got)
		}
	}
}
