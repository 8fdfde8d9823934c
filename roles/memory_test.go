package roles

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/roles/worker"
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
	c, err := Env{Properties: properties}.load(role, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestPropertiesOverrideTheBudget(t *testing.T) {
	const limit = memoryProperty + "=128MB"
	for want, properties := range map[[5]int64][]string{
		{256 << 20, 1 << 20, 1 << 20, 8 << 20, 614}:    {memoryProperty + "=2GB"},
		{32 << 20, 64 << 10, 64 << 10, 512 << 10, 512}: {limit},
		{1 << 30, 512 << 10, 4 << 20, 16 << 20, 512}: {limit, mountMemoryProperty + "=1GB", "goosefs.fuse.mount.options=max_read=524288",
			readAheadProperty + "=4MB", "goosefs.worker.fill.range.bytes=16MB"},
	} {
		c := loadProperties(t, conf.RoleWorker, append(properties, "goosefs.master.hostname=127.0.0.1", "goosefs.worker.hostname=127.0.0.1")...)
		m, _, err := mountOptions(c, slog.Default(), "/", nil).WithDefaults()
		if err != nil {
			t.Fatal(err)
		}
		w, err := worker.FromConf(c, slog.Default())
		w.Memory = int64(wholeMemory(c))
		if got := [5]int64{m.Memory, int64(m.MaxRead), int64(m.MaxReadAhead), w.WithDefaults().FillRange, int64(m.MaxBackground)}; err != nil || got != want {
			t.Errorf("%v: got %v, %v; want %v", properties, got, err, want)
		}
	}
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
		cfg := loadProperties(t, conf.RoleWorker, memoryProperty+"=1GB", dirs+"path="+c.folder, dirs+"quota="+c.quota)
		var log strings.Builder
		got := divideMemory(cfg, memory.Group{Workers: 1, Tiers: tiersInMemory(cfg, false)}, slog.New(slog.NewTextHandler(&log, nil)))
		if heap := debug.SetMemoryLimit(-1); got.Worker != c.share || heap != c.share.Heap() || strings.Contains(log.String(), "do not fit") != c.warns {
			t.Errorf("%+v: got %+v, a heap of %d, and %q", c, got, heap, &log)
		}
	}
}
