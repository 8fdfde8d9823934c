package mount

import (
	"context"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/worker"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// A mount that is sent SIGUSR1 logs what it did.
func TestStatsOnSignal(t *testing.T) {
	var log program.Output
	stop := statsOnSignal(slog.New(slog.NewTextHandler(&log, nil)), func() fuse.Stats { return fuse.Stats{Opens: 7, Direct: 5, Passed: 3} })
	if err := syscall.Kill(syscall.Getpid(), syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	const want = "mount.opens=7 mount.open=0 mount.direct=5 mount.passed=3"
	for end := time.Now().Add(wait.Limit); !strings.Contains(log.String(), want); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("logged %q, want %q", log.String(), want)
		}
	}
	stop()
}

// A mount that waits for masters which nobody starts ends when it is told to, and says for whom it waited.
func TestStoppedWhileItWaits(t *testing.T) {
	need.Mount(t)
	e := daemon.Env{Version: "test", Properties: []string{
		"goosefs.work.dir=" + t.TempDir(), "goosefs.master.rpc.addresses=127.0.0.1:1",
	}}
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(50*time.Millisecond, cancel)
	if err := runFuse(ctx, e, t.TempDir(), "/", nil, nil); err == nil || err.Error() != "stopped before a master of 127.0.0.1:1 answered" {
		t.Errorf("ended with %v", err)
	}
}

// An option that has a property has the same default whether nobody sets the property or the option is left zero.
func TestDefaultsAgree(t *testing.T) {
	defaults, log := conf.Defaults(), slog.New(slog.DiscardHandler)
	m, err := master.FromConf(defaults, "", log)
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.FromConf(defaults, log)
	if err != nil {
		t.Fatal(err)
	}
	c, err := daemon.ClientConfig(defaults, log)
	if err != nil {
		t.Fatal(err)
	}
	f, _, err := mountOptions(defaults, log, "", nil).WithDefaults()
	if err != nil {
		t.Fatal(err)
	}
	zero, _, err := fuse.Options{OnlyServes: true}.WithDefaults()
	if err != nil {
		t.Fatal(err)
	}
	for name, each := range map[string]struct {
		configured, zero any
		differ           string // the fields of which zero is a value of its own, or which have no default
	}{
		"master": {m.WithDefaults(), master.Options{}.WithDefaults(),
			"Permissions Name Masters JournalDir MetaDir RootOptions UFSOptions OutageWait ReadThroughRate SyncInterval FollowInterval BackupDir DailyBackup BackupsRetained Auth Supergroup WebPort Network Conf"},
		"worker": {w.WithDefaults(), worker.Options{}.WithDefaults(), "Permissions Host Port Node Masters Socket Cache Auth Login Supergroup WithoutLeader Network Conf"},
		"client": {c.WithDefaults(), client.Config{}.WithDefaults(), "Masters Source Network Host Node Login ConnectTimeout SlowFactor DurableCopies"},
		"fuse":   {f, zero, "AllowOther UID GID Prefetch Space WithoutLeader"},
	} {
		configured, zero := reflect.ValueOf(each.configured), reflect.ValueOf(each.zero)
		for i := range configured.NumField() {
			field := configured.Type().Field(i)
			if !field.IsExported() || field.Type.Kind() == reflect.Func || field.Name == "Log" || slices.Contains(strings.Fields(each.differ), field.Name) {
				continue
			}
			if a, b := configured.Field(i).Interface(), zero.Field(i).Interface(); !reflect.DeepEqual(a, b) {
				t.Errorf("%s: %s is %v by its property, and %v if it is zero", name, field.Name, a, b)
			}
		}
	}
}

func TestPropertiesOverrideTheBudget(t *testing.T) {
	const limit = daemon.MemoryProperty + "=128MB"
	for want, properties := range map[[5]int64][]string{
		{256 << 20, 1 << 20, 1 << 20, 8 << 20, 614}:    {daemon.MemoryProperty + "=2GB"},
		{32 << 20, 64 << 10, 64 << 10, 512 << 10, 512}: {limit},
		{1 << 30, 512 << 10, 4 << 20, 16 << 20, 512}: {limit, mountMemoryProperty + "=1GB", "goosefs.fuse.mount.options=max_read=524288",
			readAheadProperty + "=4MB", "goosefs.worker.fill.range.bytes=16MB"},
	} {
		properties = append(properties, "goosefs.master.hostname=127.0.0.1", "goosefs.worker.hostname=127.0.0.1")
		c, err := daemon.Env{Properties: properties}.Load(conf.RoleWorker, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		m, _, err := mountOptions(c, slog.Default(), "/", nil).WithDefaults()
		if err != nil {
			t.Fatal(err)
		}
		w, err := worker.FromConf(c, slog.Default())
		w.Memory = int64(daemon.WholeMemory(c))
		if got := [5]int64{m.Memory, int64(m.MaxRead), int64(m.MaxReadAhead), w.WithDefaults().FillRange, int64(m.MaxBackground)}; err != nil || got != want {
			t.Errorf("%v: got %v, %v; want %v", properties, got, err, want)
		}
	}
}
