package daemon

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/test/wait"
)

const memoryChild = "GOOSEFS_ROLES_TEST_MEMORY"

// Below a control group that may use 100 MiB the garbage collector knows it.
func TestMemoryLimit(t *testing.T) {
	if os.Getenv(memoryChild) != "" {
		limitHeap(conf.Defaults(), slog.Default())
		fmt.Println("limit", debug.SetMemoryLimit(-1))
		return
	}
	group, file := filepath.Join("/sys/fs/cgroup/memory", fmt.Sprintf("goosefs-test-%d", os.Getpid())), "memory.limit_in_bytes"
	if _, err := os.Stat("/sys/fs/cgroup/memory"); err != nil {
		group, file = filepath.Join("/sys/fs/cgroup", filepath.Base(group)), "memory.max"
	}
	err := os.Mkdir(group, 0o755)
	if err == nil {
		t.Cleanup(func() { os.Remove(group) })
		err = os.WriteFile(filepath.Join(group, file), []byte("104857600"), 0o644)
	}
	if err != nil && os.Getenv("GOOSEFS_TEST_ALL") != "1" {
		t.Skipf("control groups cannot be made here: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	inner := filepath.Join(group, "inner")
	if err := os.Mkdir(inner, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.Remove(inner) })
	child := exec.Command("sh", "-c", `echo $$ >"$0"/cgroup.procs && exec "$@"`, inner, os.Args[0], "-test.run=^TestMemoryLimit$", "-test.v")
	child.Env = append(os.Environ(), memoryChild+"=1")
	out, err := child.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "limit 78643200\n") {
		t.Errorf("%v: %s", err, out)
	}
}

func loadProperties(t *testing.T, role conf.Role, properties ...string) *conf.Conf {
	t.Helper()
	c, err := Env{Properties: properties}.Load(role, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestTiersInMemoryCount(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	t.Setenv("GOMEMLIMIT", "")
	for _, c := range []struct {
		folder, quota string // it is never made
		share         memory.Share
		warns         bool
	}{{"/dev/shm/no/such", "768MB", 256 << 20, false}, {"/dev/shm/no/such", "1GB", 512 << 20, true}, {"/proc/no/such", "1GB", 1 << 30, false}} {
		const dirs = "goosefs.worker.tieredstore.level0.dirs."
		cfg := loadProperties(t, conf.RoleWorker, MemoryProperty+"=1GB", dirs+"path="+c.folder, dirs+"quota="+c.quota)
		var log strings.Builder
		got := DivideMemory(cfg, memory.Group{Workers: 1, Tiers: TiersInMemory(cfg, false)}, slog.New(slog.NewTextHandler(&log, nil)))
		if heap := debug.SetMemoryLimit(-1); got.Worker != c.share || heap != c.share.Heap() || strings.Contains(log.String(), "do not fit") != c.warns {
			t.Errorf("%+v: got %+v, a heap of %d, and %q", c, got, heap, &log)
		}
	}
}

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 1 << 20: 400, 64 << 20: 158, 192 << 20: 108, 4 << 30: 39} {
		if got := GCPercent(live); got != want {
			t.Errorf("%d bytes in use: %d%%, want %d%%", live, got, want)
		}
	}
}

func TestMountGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 4 << 20: 400, 20 << 20: 120, 40 << 20: 27, 56 << 20: 25, 192 << 20: 25} {
		if got := MountGCPercent(256 << 20)(live); got != want {
			t.Errorf("%d bytes in use: %d%%, want %d%%", live, got, want)
		}
	}
}

// A heap that has grown is paced by what it is at the end of the collection, not later.
func TestGCFollowsTheHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	PaceGC(t.Context(), GCPercent)
	held := make([]byte, 320<<20) // with so much, GOGC is below its default
	runtime.GC()
	percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	for deadline := time.Now().Add(wait.Limit); ; time.Sleep(time.Millisecond) {
		if metrics.Read(percent); percent[0].Value.Uint64() <= uint64(GCPercent(uint64(len(held)))) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("GOGC is %d with %d bytes in use", percent[0].Value.Uint64(), len(held))
		}
	}
	runtime.KeepAlive(held)
}

func TestUnchangedMappings(t *testing.T) {
	entry := func(head string, anonymous, swap int) string {
		return fmt.Sprintf("%s\nRss: 8 kB\nAnonymous: %d kB\nSwap: %d kB\nVmFlags: rd mr mw me sd\n", head, anonymous, swap)
	}
	smaps := entry("1000-2000 r-xp 00000000 fe:00 17 /usr/bin/goosefs", 0, 0) +
		entry("2000-3000 r--p 00001000 fe:00 17 /usr/bin/goosefs (deleted)", 0, 0) +
		entry("3000-4000 r--p 00002000 fe:00 17 /usr/bin/goosefs", 4, 0) + // relocated
		entry("4000-5000 r--p 00003000 fe:00 17 /usr/bin/goosefs", 0, 4) +
		entry("5000-6000 rw-p 00004000 fe:00 17 /usr/bin/goosefs", 0, 0) +
		entry("6000-7000 r--s 00000000 fe:00 18 /var/lib/goosefs/namespace.db", 0, 0) +
		entry("7000-8000 r-xp 00000000 00:00 0 [vdso]", 0, 0)
	if got, want := unchangedMappings(smaps), []mapping{{0x1000, 0x2000}, {0x2000, 0x3000}}; !slices.Equal(got, want) {
		t.Errorf("%x, want %x", got, want)
	}
	own, err := os.ReadFile("/proc/self/smaps")
	if err != nil || len(unchangedMappings(string(own))) == 0 {
		t.Errorf("nothing is found of this program: %v", err)
	}
}
