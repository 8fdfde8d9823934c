package master_test

import (
	"encoding/json"
	"slices"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/host/hostcheck"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// What changed in the under file system is found without being changed here, and is known after a look.
func TestCheckConsistency(t *testing.T) {
	t.Parallel()
	source := mem.New()
	put(t, source, "d/same", "a")
	put(t, source, "d/changed", "a")
	put(t, source, "d/gone", "a")
	m := alone(t, func(o *master.Options) { o.SyncInterval = -1 }, map[string]ufs.UFS{"mem://s": source})
	f, ctx := m.FS, t.Context()
	must(t, f.Mount(ctx, "/m", "mem://s", client.MountOptions{}))
	look := func(o client.StatOptions) (names []string) {
		for i, err := range f.List(ctx, "/m/d", o) {
			must(t, err)
			names = append(names, i.Name)
		}
		return names
	}
	check := func(path string, expected ...string) {
		t.Helper()
		wrong, err := f.CheckConsistency(ctx, path)
		if err != nil || !slices.Equal(wrong, expected) {
			t.Errorf("inconsistent below %s: %v, %v; want %v", path, wrong, err, expected)
		}
	}
	look(client.StatOptions{})
	check("/")
	put(t, source, "d/changed", "bb")
	put(t, source, "d/new", "a")
	must(t, source.Remove(ctx, "d/gone"))
	check("/", "/m/d/changed", "/m/d/gone", "/m/d/new")
	check("/m/d/changed", "/m/d/changed")
	check("/m/d/same")
	if names := look(client.StatOptions{}); !slices.Equal(names, []string{"changed", "gone", "same"}) {
		t.Errorf("the check changed what is known to %v", names)
	}
	look(client.StatOptions{Sync: true})
	check("/")
	_, err := f.CheckConsistency(ctx, "/nothing")
	want(t, err, syscall.ENOENT, "")
}

func TestUFSMode(t *testing.T) {
	t.Parallel()
	m := alone(t, nil, map[string]ufs.UFS{"mem://s/a": mem.New()})
	f, ctx := m.FS, t.Context()
	must(t, f.Mount(ctx, "/m", "mem://s/a", client.MountOptions{}))
	must(t, f.SetUFSMode(ctx, "mem://s/", client.UFSReadOnly))
	want(t, f.Mkdir(ctx, "/m/d", client.MkdirOptions{}), syscall.EROFS, "")
	must(t, f.SetUFSMode(ctx, "mem://s/a", client.UFSReadWrite))
	must(t, f.Mkdir(ctx, "/m/d", client.MkdirOptions{}))
	want(t, f.SetUFSMode(ctx, "mem://s/ab", client.UFSReadOnly), syscall.ENOENT, "is not mounted")
	names(t, f, "/m", false)
	must(t, f.SetUFSMode(ctx, "mem://s/a", client.UFSNoAccess))
	names(t, f, "/m", false)
	want(t, f.Mkdir(ctx, "/m/e", client.MkdirOptions{}), syscall.EIO, "not allowed on ufs path mem://s/a under maintenance mode noAccess")
	want(t, f.UpdateMount(ctx, "/m", client.MountOptions{}), syscall.EACCES, "under maintenance mode")
	must(t, f.SetUFSMode(ctx, "mem://s/a", client.UFSReadWrite))
	must(t, f.Mkdir(ctx, "/m/e", client.MkdirOptions{}))
	if holders, err := f.StateLockHolders(ctx); err != nil || len(holders) > 0 {
		t.Errorf("%v hold a lock, %v", holders, err)
	}
}

// A process tells who it is, and what it is configured with.
func TestProcess(t *testing.T) {
	t.Parallel()
	m := alone(t, nil, nil)
	leader, err := m.FS.Leader(t.Context())
	must(t, err)
	p, err := m.FS.Process(t.Context(), leader)
	must(t, err)
	var facts hostcheck.Facts
	must(t, json.Unmarshal(p.Host, &facts))
	if facts.Host == "" || facts.Kernel == "" || len(p.Properties) < 100 {
		t.Errorf("%d properties, %+v", len(p.Properties), facts)
	}
	_, err = m.FS.SetLogLevel(t.Context(), leader, "loud")
	want(t, err, syscall.EINVAL, "there is no log level")
}
