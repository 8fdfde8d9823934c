package shell

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
)

// growing is a leader m1, a follower m2 and a new master m3, whose vote each learns of at some time.
type growing struct {
	cluster
	votes   map[string]time.Time
	answers bool // m3
}

func (growing) Leader(context.Context) (string, error) { return "m1", nil }

func (g growing) ClusterOf(_ context.Context, master string) (client.Cluster, error) {
	return client.Cluster{Masters: []client.Master{
		{Address: "m1", JournalAddress: "j1", Available: true}, {Address: "m2", JournalAddress: "j2", Available: true},
		{Address: "m3", JournalAddress: "j3", Available: g.answers, Learner: time.Now().Before(g.votes[master])},
	}}, nil
}

func TestAwaitVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		last := time.Now().Add(10 * time.Minute)
		g := growing{votes: map[string]time.Time{"m1": last.Add(-time.Minute), "m2": last}}
		if err := awaitVote(t.Context(), g, "j3"); errnoOf(err) != syscall.EHOSTUNREACH {
			t.Errorf("a master that does not answer: %v", err)
		}
		if err := awaitVote(t.Context(), g, "j4"); errnoOf(err) != syscall.ENOENT {
			t.Errorf("one that is no member: %v", err)
		}
		g.answers = true
		if err := awaitVote(t.Context(), g, "j3"); err != nil || time.Now().Before(last) {
			t.Errorf("%v, %v before the follower knows of the vote", err, time.Until(last))
		}
	})
}
