package raftlog

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
)

func TestSalvage(t *testing.T) {
	cmds := numbered(strings.Repeat("x", 600)+"command-", 10)
	for name, c := range map[string]struct {
		damage func(b []byte, at int)
		in     string // the command
		kept   int
		says   string
	}{
		"a bit that the state machine has":    {func(b []byte, at int) { b[at] ^= 1 }, "command-2", 10, "no change that is lost"},
		"a sector that the state machine has": {func(b []byte, at int) { clear(b[at&^511:][:512]) }, "command-1", 10, "no change that is lost"},
		"a bit behind it":                     {func(b []byte, at int) { b[at] ^= 1 }, "command-7", 7, "first=10 last=12"},
		"the end":                             {func(b []byte, at int) { clear(b[at:]) }, "command-7", 7, "first=10 last=12"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newCluster(t, 1, nil)
				defer cluster.close()
				for i, cmd := range cmds {
					if cluster.propose(cluster.leader(), cmd); i == 4 {
						must(t, cluster.lists[1].Checkpoint())
					}
				}
				cluster.kill(1)
				cfg := cluster.config(1)
				segment := filepath.Join(journalName(genesisIndex), firstSegment)
				b, err := os.ReadFile(filepath.Join(cfg.Dir, segment))
				must(t, err)
				c.damage(b, bytes.Index(b, []byte(c.in)))
				must(t, os.WriteFile(filepath.Join(cfg.Dir, segment), b, 0o600))
				f := forced(100)
				refusal(t, Force(cfg, f), syscall.EIO, cfg.Dir, "damaged at byte")

				var lines bytes.Buffer
				f.Salvage, cfg.Log = true, testLines(&lines)
				must(t, Force(cfg, f))
				if !strings.Contains(lines.String(), c.says) {
					t.Errorf("the log does not say %q: %s", c.says, &lines)
				}
				if kept, err := os.ReadFile(filepath.Join(cfg.Dir, "damaged-100", segment)); err != nil || !bytes.Equal(kept, b) {
					t.Errorf("the damaged segment is not kept: %v", err)
				}
				cluster.openForced(1)
				cluster.propose(cluster.leader(), "more")
				cluster.converged(append(slices.Clone(cmds[:c.kept]), "more")...)
			})
		})
	}
}

func TestSalvageNeedsAMemberThatIsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		defer c.close()
		c.add(guest(2))
		f := forced(100)
		f.Salvage = true
		for _, id := range []uint64{1, 2} {
			c.kill(id)
			refusal(t, Force(c.config(id), f), syscall.EINVAL, c.dir, "not alone", wayOut)
		}
	})
}
