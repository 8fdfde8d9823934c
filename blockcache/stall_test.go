package blockcache

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDiskJudge(t *testing.T) {
	const fast, late = time.Millisecond, 100 * time.Millisecond
	type phase struct {
		ticks int
		took  time.Duration // 0: the probe does not end
		rate  int64
		want  Stall
	}
	for name, phases := range map[string][]phase{
		"hangs and recovers":      {{ticksToHang - 1, 0, 0, NoStall}, {1, 0, 0, Hung}, {probesToHeal - 1, fast, 0, Hung}, {1, fast, 0, NoStall}},
		"slow and recovers":       {{ticksToSlow, late, 0, NoStall}, {1, late, 0, Slow}, {probesToHeal, fast, 0, NoStall}},
		"slow now and then":       {{10, late, 0, NoStall}, {1, fast, 0, NoStall}, {10, late, 0, NoStall}},
		"busy":                    {{100, late, 200 << 20, NoStall}},
		"slow beside its peak":    {{1, fast, 2000 << 20, NoStall}, {20, late, 20 << 20, Slow}},
		"slow after a hang":       {{ticksToHang, 0, 0, Hung}, {2, late, 0, Slow}},
		"slow by its nature":      {{100, 20 * time.Millisecond, 0, NoStall}, {100, late, 0, NoStall}},
		"slowness is never usual": {{1000, late, 0, Slow}},
	} {
		var j diskJudge
		j.probed(probeResult{took: fast})
		for i, p := range phases {
			for range p.ticks {
				j.tick(p.took == 0)
				if p.took != 0 {
					j.probed(probeResult{took: p.took, rate: p.rate})
				}
			}
			if j.stall != p.want {
				t.Errorf("%s, phase %d: %v, want %v", name, i, j.stall, p.want)
			}
		}
	}
}

func TestADiskThatSeeksIsBusy(t *testing.T) {
	for requests, want := range map[int64]Stall{160: NoStall, 75: NoStall, 10: Slow} {
		var j diskJudge
		j.probed(probeResult{took: time.Millisecond, rate: 180 * mib})
		for range 100 {
			j.tick(false)
			j.probed(probeResult{took: time.Second, rate: requests * pageSize, requests: requests})
		}
		if j.stall != want {
			t.Errorf("%d requests a second: %v, want %v", requests, j.stall, want)
		}
	}
}

func TestHungDirectoryIsLeftAloneAndComesBack(t *testing.T) {
	c, disk, a, _ := sick(t)
	cached := mustAcquire(t, c, FileInfo{ID: 1, Length: mib, BlockSize: mib})
	freed := mustAcquire(t, c, FileInfo{ID: 2, Length: mib, BlockSize: mib})
	c.watcher.setStall(c.dirs[1], Hung, "test")
	if !put(t, cached, 0, mib) || !put(t, freed, 0, mib) {
		t.Fatal("not kept")
	}
	c.watcher.setStall(c.dirs[1], NoStall, "")
	hang := c.NextHang()
	c.watcher.setStall(c.dirs[0], Hung, "test")
	<-hang
	disk.set(func(op, path string) error {
		if strings.HasPrefix(path, a) {
			t.Errorf("%s of %s, which hangs", op, path)
		}
		return nil
	})
	if n, err := cached.ReadAt(make([]byte, 10), 0); n != 0 || err != ErrMiss || len(cached.Missing(0, mib)) != 1 || put(t, cached, 0, mib) {
		t.Errorf("a file on the hung disk is not a miss: %d, %v", n, err)
	}
	wantNoHandout(t, c, 1, ErrMiss)
	c.Drop(2)
	if !put(t, mustAcquire(t, c, FileInfo{ID: 3, Length: mib, BlockSize: mib}), 0, mib) || !c.Fit() || c.WritesHang() {
		t.Error("the other directory does not take over")
	}
	if faults := c.DiskFaults(); len(faults) != 1 || faults[0].Path != a || faults[0].Stall != Hung {
		t.Errorf("faults: %v", faults)
	}
	c.watcher.setStall(c.dirs[1], Hung, "test")
	if c.Fit() || !c.WritesHang() {
		t.Error("a cache whose disks all hang seems well")
	}
	disk.set(nil)
	c.watcher.setStall(c.dirs[0], NoStall, "")
	if check(t, cached, 0, mib) != mib {
		t.Error("the file has not outlived the hang")
	}
	for c.Has(2) { // the postponed drop
		time.Sleep(time.Millisecond)
	}
}

func TestSlowDirectoryIsTheLastResort(t *testing.T) {
	c, _, _, _ := sick(t)
	c.watcher.setStall(c.dirs[0], Slow, "test")
	if !c.dirs[0].avoided() {
		t.Error("it is used though another one is well")
	}
	c.watcher.setStall(c.dirs[1], Slow, "test")
	f := mustAcquire(t, c, FileInfo{ID: 1, Length: mib, BlockSize: mib})
	if !put(t, f, 0, mib) || check(t, f, 0, mib) != mib || c.Fit() {
		t.Error("a cache whose disks are all slow has to work, and say that it is unfit")
	}
}

func TestProbeLeavesNoName(t *testing.T) {
	p := diskProbe{path: t.TempDir()}
	defer p.close()
	if r := p.run(); r.took == 0 || r.broken != nil {
		t.Errorf("%+v", r)
	}
	if names, _ := os.ReadDir(p.path); len(names) > 0 {
		t.Error(names)
	}
}

func TestDiskBusy(t *testing.T) {
	c, _, _, _ := sick(t)
	f, stats := mustAcquire(t, c, FileInfo{ID: 1, Length: mib, BlockSize: mib}), t.TempDir()+"/stat"
	busy := f.diskBusy(func(uint64) string { return stats })
	if busy() || !put(t, f, 0, mib) || busy() {
		t.Fatal("busy without a cached byte, or without a device")
	}
	synctest.Test(t, func(t *testing.T) {
		reads, active := 0, 0
		for _, second := range []struct {
			name            string
			reads, activeMs int
			stall           Stall
			want            bool
		}{
			{"first call", 160, 1000, NoStall, false},
			{"seeking", 160, 1000, NoStall, true},
			{"hanging", 0, 1000, NoStall, false},
			{"crawling", 10, 1000, NoStall, false},
			{"mostly idle", 160, 100, NoStall, false},
			{"out of service", 160, 1000, Hung, false},
			{"recovered", 160, 1000, NoStall, true},
		} {
			time.Sleep(time.Second)
			reads, active = reads+second.reads, active+second.activeMs
			if err := os.WriteFile(stats, fmt.Appendf(nil, "%d 0 0 0 0 0 0 0 32 %d 0\n", reads, active), 0o600); err != nil {
				t.Fatal(err)
			}
			if c.watcher.setStall(f.entry.body().dir, second.stall, "test"); busy() != second.want {
				t.Errorf("%s: busy is %v", second.name, !second.want)
			}
		}
	})
}
