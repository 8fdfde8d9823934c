package cacheruntime

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

func TestProperties(t *testing.T) {
	c, err := read("testdata/runtime.json")
	if err != nil {
		t.Fatal(err)
	}
	for role, want := range map[string]map[string]string{
		"master": {
			"goosefs.master.hostname":             "hbase-master-1.svc-hbase-master",
			"goosefs.master.rpc.addresses":        "hbase-master-0.svc-hbase-master:26000,hbase-master-1.svc-hbase-master:26000,hbase-master-2.svc-hbase-master:26000",
			"goosefs.master.mount.table.root.ufs": "cosn://bucket-1250000000/", "goosefs.worker.tieredstore.levels": "",
		},
		"worker": {
			"goosefs.worker.hostname": "10.0.0.7", "goosefs.worker.fill.concurrency": "8", "goosefs.worker.tieredstore.levels": "2",
			"goosefs.worker.tieredstore.level0.dirs.path": "/m", "goosefs.worker.tieredstore.level1.dirs.path": "/a,/b",
			"goosefs.worker.tieredstore.level1.dirs.quota": "1GB,2GB", "goosefs.master.mount.table.root.ufs": "",
		},
		"client": {"goosefs.master.mount.table.root.ufs": "", "goosefs.worker.hostname": ""},
	} {
		got, err := c.properties(role, "hbase-master-1", "10.0.0.7")
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range want {
			if got[name] != value {
				t.Errorf("%s: %s=%s, want %s", role, name, got[name], value)
			}
		}
	}
	mounts, err := c.mounts()
	if err != nil || !reflect.DeepEqual(mounts[0].Options, map[string]string{"a": "b", "token": "hidden"}) || mounts[0].Secrets[0] != "token" {
		t.Errorf("%+v, %v", mounts, err)
	}
	if got := c.mountOptions(); got != "ro,allow_other" {
		t.Error(got)
	}
}

func TestRunRefuses(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "runtime.json")
	if err := os.WriteFile(empty, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ file, word, wrong string }{
		{"", "start", "FLUID_RUNTIME_CONFIG_PATH"}, {empty, "start", "no masters"}, {"testdata/runtime.json", "stop", "write start, mount, report or load"},
	} {
		env := func(name string) string { return map[string]string{"FLUID_RUNTIME_CONFIG_PATH": c.file}[name] }
		if err := Run(context.Background(), []string{c.word}, env, io.Discard); err == nil || !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%s %s: %v", c.word, c.file, err)
		}
	}
}

func TestSummary(t *testing.T) {
	workers := []client.Worker{
		{Live: true, Traffic: wire.Hits{Read: 1, Misses: 1}, Tiers: []client.Tier{{Quota: 4 << 30, Used: 1 << 30}}}, {Tiers: []client.Tier{{Quota: 1 << 40}}},
	}
	want := map[string]string{"cached": "1GiB", "cacheCapacity": "4GiB", "cacheHitRatio": "75.0%", "cachedPercentage": "50.0%"}
	if got := summary(workers, wire.Hits{Read: 3}, 2<<30, true); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
	want["cachedPercentage"] = ""
	if got := summary(workers, wire.Hits{Read: 3}, 2<<30, false); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
}
