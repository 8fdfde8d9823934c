package membership

import (
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"

	grpcpeer "google.golang.org/grpc/peer"
)

func lone(addr string, standing clusterpb.Peer_Standing) *clusterpb.Peer {
	return &clusterpb.Peer{ClusterId: uint64(addr[0]), JournalAddress: addr, Leader: 1, Standing: standing, Listed: []string{"a", "b", "c"}}
}

// Three rivals start, ask and decide in any order, on answers that may be old by then. Exactly one ends up serving.
func TestOneRivalServes(t *testing.T) {
	for seed := range uint64(500) {
		random, now := rand.New(rand.NewPCG(seed, 0)), time.Now()
		var rivals [3]struct {
			contest
			me       *clusterpb.Peer
			asked    int
			answered []*clusterpb.Peer
		}
		serving := 0
		for range 400 {
			i := random.IntN(3)
			switch r, addr := &rivals[i], "abc"[i:i+1]; {
			case r.me == nil:
				if random.IntN(4) == 0 {
					r.me, r.contest = lone(addr, clusterpb.Peer_STARTING), contest{now.Add(time.Hour), map[string]bool{}}
				}
			case serves(r.me):
			case r.asked < 2:
				r.asked++
				if other := rivals[(i+r.asked)%3].me; other != nil {
					r.answered = append(r.answered, other)
				}
			default:
				r.me, r.asked, r.answered = lone(addr, r.decide(r.me, r.answered, now)), 0, nil
				if serves(r.me) {
					serving++
				}
			}
		}
		if serving != 1 {
			t.Fatalf("seed %d: %d serve", seed, serving)
		}
	}
}

func TestStrayDoesNotStopAMaster(t *testing.T) {
	now := time.Now()
	unaware, leaderless := lone("a", clusterpb.Peer_SETTLED), lone("a", clusterpb.Peer_SETTLED)
	unaware.Listed, leaderless.Leader = []string{"a"}, 0
	for _, stray := range []*clusterpb.Peer{unaware, leaderless, lone("a", clusterpb.Peer_YIELDED)} {
		c := contest{now, map[string]bool{}}
		if got := c.decide(lone("b", clusterpb.Peer_STARTING), []*clusterpb.Peer{stray}, now); got != clusterpb.Peer_SETTLED {
			t.Errorf("%v: %v", stray, got)
		}
	}
	for _, answered := range [][]*clusterpb.Peer{nil, {lone("b", clusterpb.Peer_STARTING)}} {
		c := contest{now, map[string]bool{"b": true}}
		if got := c.decide(lone("a", clusterpb.Peer_YIELDED), answered, now); got != clusterpb.Peer_YIELDED {
			t.Errorf("while the winner restarts, the stray is %v", got)
		}
	}
}

func TestReachableBy(t *testing.T) {
	for _, c := range [][3]string{
		{"localhost:1", "192.0.2.7", "192.0.2.7:1"}, {"0.0.0.0:1", "192.0.2.7", "192.0.2.7:1"},
		{"localhost:1", "127.0.0.1", "localhost:1"}, {"m1:1", "192.0.2.7", "m1:1"}, {"", "192.0.2.7", ""},
	} {
		ctx := grpcpeer.NewContext(t.Context(), &grpcpeer.Peer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(c[1])}})
		if got := ReachableBy(ctx, c[0]); got != c[2] {
			t.Errorf("%v: %s", c, got)
		}
	}
}
