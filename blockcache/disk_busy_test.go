package blockcache

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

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
			if c.setStall(f.entry.body().dir, second.stall, "test"); busy() != second.want {
				t.Errorf("%s: busy is %v", second.name, !second.want)
			}
		}
	})
}
