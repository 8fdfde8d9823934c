package raftlog

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"go.etcd.io/raft/v3/raftpb"
)

const survivorID = 4 // after the recovery

// loseMajority kills three members. The survivor has the commands, and does not know that the last one is committed. The others have
// one more.
func loseMajority(t *testing.T, cmds []string) (c *cluster, survivor uint64) {
	c = newCluster(t, 3, func(cfg *Config) { cfg.SnapshotEntries = 8 })
	leader, survivor := c.leader(), c.follower().cfg.ID
	before := cmds[:len(cmds)-1]
	for _, cmd := range before {
		c.propose(leader, cmd)
	}
	c.converged(before...)
	commit := leader.Status().Commit
	c.network.set(func() {
		c.network.mu.hold = func(m *raftpb.Message) bool { return m.GetTo() == survivor && m.GetCommit() > commit }
	})
	c.propose(leader, cmds[len(before)])
	c.propose(leader, "lost")
	synctest.Wait()
	if s := c.logs[survivor].Status(); s.Commit != commit || s.Last.Index != commit+1 {
		t.Fatalf("the survivor is at %+v; %d was committed", s, commit)
	}
	for id := range uint64(3) {
		c.kill(id + 1)
	}
	c.network.set(func() { c.network.mu.hold = nil })
	return c, survivor
}

func forced(epoch uint64) Forced {
	return Forced{Epoch: epoch, Member: Member{ID: survivorID, Address: "survivor:26000"}}
}

// openForced opens the folder of a survivor under its new id.
func (c *cluster) openForced(survivor uint64) *Log {
	c.t.Helper()
	if err := os.Rename(filepath.Dir(c.config(survivor).Dir), filepath.Join(c.dir, "4")); err != nil {
		c.t.Fatal(err)
	}
	return c.open(survivorID)
}

func TestForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cmds := numbered("a", 20)
		c, survivor := loseMajority(t, cmds)
		defer c.close()
		old := survivor%3 + 1
		last, err := End(c.config(survivor).Dir)
		longer, otherErr := End(c.config(old).Dir)
		if err != nil || otherErr != nil || longer.Compare(last) <= 0 {
			t.Fatalf("the journals end at %v (%v) and %v (%v)", last, err, longer, otherErr)
		}
		f := forced(100)
		var amended []string
		f.Amend = func() error { amended = c.lists[survivor].commands(); return nil }
		if err := Force(c.config(survivor), f); err != nil || !slices.Equal(amended, cmds) {
			t.Fatalf("%v; amended after %v", err, amended)
		}
		l := c.openForced(survivor)
		c.propose(c.leader(), "b")
		if s := l.Status(); len(s.Members) != 1 || s.Term <= longer.Term+1 || !l.Removed(1) || !l.Removed(2) || !l.Removed(3) {
			t.Errorf("after the recovery: %+v", s)
		}
		if err := l.Step(t.Context(), &raftpb.Message{Type: raftpb.MsgVote.Enum(), From: &old, To: new(uint64(survivorID))}); !errors.Is(err, ErrRemoved) {
			t.Errorf("a message of an old member: %v", err)
		}

		// A new member gets an image, and keeps the epoch.
		want := Recovery{Epoch: 100, Last: last}
		c.change = func(cfg *Config) { cfg.Join, cfg.Members, cfg.Recovery = true, nil, want }
		c.open(5)
		if err := l.AddLearner(context.Background(), Member{ID: 5, Address: "master-5:26000"}); err != nil {
			t.Fatal(err)
		}
		c.converged(append(cmds, "b")...)
		synctest.Wait()
		for id, l := range c.logs {
			if got, _, err := Inspect(l.cfg.Dir); err != nil || got.Recovery != want || got.ClusterID != 7 || got.ID != id {
				t.Errorf("member %d: %+v, %v", id, got, err)
			}
		}
	})
}

func TestForceAfterCrash(t *testing.T) {
	for _, point := range []string{"amended", "forced journal created", "forced state saved", "forced journal promoted"} {
		t.Run(point, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cmds := numbered("a", 20)
				c, survivor := loseMajority(t, cmds)
				defer c.close()
				cfg, dir := c.config(survivor), filepath.Dir(c.config(survivor).Dir)
				cfg.hooks.crash = func(at string) {
					if at == point {
						c.freeze(survivor)
					}
				}
				if err := errors.Join(Force(cfg, forced(100)), os.RemoveAll(dir), os.Rename(dir+".frozen", dir)); err != nil {
					t.Fatal(err)
				}
				for range 2 {
					if err := Force(c.config(survivor), forced(100)); err != nil {
						t.Fatal(err)
					}
				}
				c.openForced(survivor)
				c.propose(c.leader(), "b")
				c.converged(append(cmds, "b")...)
			})
		})
	}
}

func TestForceRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		defer c.close()
		c.propose(c.leader(), "a")
		c.converged("a")
		refused := func(what string, id uint64, f Forced, want error) {
			t.Helper()
			if err := Force(c.config(id), f); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		refused("an open journal", 1, forced(100), syscall.EBUSY)
		refused("no journal", 9, forced(100), syscall.ENOENT)
		if _, err := End(c.config(9).Dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the end of no journal: %v", err)
		}
		c.kill(1)
		refused("no epoch", 1, forced(0), syscall.EINVAL)
		refused("the id of an old member", 1, Forced{Epoch: 100, Member: Member{ID: 2}}, syscall.EINVAL)
		failing := forced(100)
		failing.Amend = func() error { return syscall.ENOSPC }
		refused("the state cannot be amended", 1, failing, syscall.ENOSPC)
		if err := Force(c.config(1), forced(100)); err != nil {
			t.Fatal(err)
		}
		refused("an earlier epoch", 1, forced(99), syscall.EINVAL)
		if err := Force(c.config(1), Forced{Epoch: 101, Member: Member{ID: 8}}); err != nil {
			t.Fatal(err)
		}
		if id, _, err := Inspect(c.config(1).Dir); err != nil || id.Recovery.Before != 100 {
			t.Errorf("after a second recovery: %+v, %v", id, err)
		}
		c.change = func(cfg *Config) { cfg.Join, cfg.Members = true, nil }
		c.open(5)
		c.kill(5)
		refused("a member without the log", 5, forced(100), syscall.ENODATA)
	})
}
