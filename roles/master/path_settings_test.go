package master_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/paths"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
	"goosefs/ufs"
)

func settingsText(t *testing.T, f *client.FS) string {
	t.Helper()
	settings, err := f.PathSettings(t.Context())
	must(t, err)
	var paths []string
	for _, one := range settings.List() {
		paths = append(paths, one.GetPath())
	}
	return strings.Join(paths, " ")
}

// What is set for a path holds for all clients, and follows the path.
func TestPathSettings(t *testing.T) {
	t.Parallel()
	source := mem.New()
	put(t, source, "d/f", "a")
	m := alone(t, func(o *master.Options) { o.RootReadOnly = true }, map[string]ufs.UFS{"mem://s": source})
	f, ctx := m.FS, t.Context()
	must(t, f.Mount(ctx, "/m", "mem://s", client.MountOptions{}))
	wantNames(t, f, "/m/d", false, "f")
	put(t, source, "d/g", "a")
	wantNames(t, f, "/m/d", false, "f")
	must(t, f.ChangeSettings(ctx, "/m/d", client.SettingsChange{Pinned: new(true), Properties: map[string]string{
		"goosefs.user.file.metadata.sync.interval": "0", "goosefs.user.file.readtype.default": "NO_CACHE", "goosefs.user.file.writetype.default": "THROUGH",
	}}))
	wantNames(t, f, "/m/d", false, "f", "g")
	if info := stat(t, f, "/m/d/f"); info.ReadPolicy != client.NoCache || info.Cacheable {
		t.Errorf("it is read as %v", info.ReadPolicy)
	}
	if info := stat(t, f, "/m/d"); string(info.Xattr["innerWriteType"]) != "THROUGH" {
		t.Errorf("attributes are %q", info.Xattr)
	}
	if info := stat(t, f, "/"); len(info.Xattr["goosefs.paths"]) > 0 {
		t.Error("/ shows how the settings are stored")
	}
	must(t, f.Rename(ctx, "/m/d", "/m/e"))
	if got := settingsText(t, f); got != "/m/e" {
		t.Errorf("after the rename there are settings for %q", got)
	}
	must(t, f.Remove(ctx, "/m/e", client.RemoveOptions{Recursive: true}))
	if got := settingsText(t, f); got != "" {
		t.Errorf("after the removal there are settings for %q", got)
	}
	want(t, f.ChangeSettings(ctx, "/m/none", client.SettingsChange{Pinned: new(true)}), syscall.ENOENT, "does not exist")
	want(t, f.ChangeSettings(ctx, "/m", client.SettingsChange{Properties: map[string]string{"goosefs.master.rpc.port": "1"}}), syscall.EINVAL, "cannot be set for a path")
	want(t, f.ChangeSettings(ctx, "/m", client.SettingsChange{Properties: map[string]string{"goosefs.user.file.metadata.sync.interval": "soon"}}), syscall.EINVAL, "soon")
}

// The time of a path goes before that of its namespace, and one for a path below before both.
func TestPathTTL(t *testing.T) {
	t.Parallel()
	source := mem.New()
	for _, name := range []string{"top", "d/goes", "d/kept/f"} {
		put(t, source, name, "a")
	}
	m := alone(t, func(o *master.Options) { o.TTLEvery = 20 * time.Millisecond }, map[string]ufs.UFS{"mem://s": source})
	f, ctx := m.FS, t.Context()
	must(t, f.CreateNamespace(ctx, "n", "mem://s", client.NamespaceOptions{}))
	for _, dir := range []string{"/n", "/n/d", "/n/d/kept"} {
		names(t, f, dir, false)
	}
	must(t, f.ChangeSettings(ctx, "/n/d", client.SettingsChange{TTL: new(time.Hour)}))
	must(t, f.SetNamespacePolicy(ctx, "n", client.NamespacePolicy{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}))
	gone := func(p string) bool {
		_, err := f.Stat(ctx, p, client.StatOptions{})
		return errors.Is(err, fs.ErrNotExist)
	}
	wait.Until(t, "the namespace's file goes", func() bool { return gone("/n/top") })
	if gone("/n/d/goes") {
		t.Fatal("the time of the namespace went before that of the path")
	}
	must(t, f.ChangeSettings(ctx, "/n/d", client.SettingsChange{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}))
	must(t, f.ChangeSettings(ctx, "/n/d/kept", client.SettingsChange{TTL: new(time.Duration(0))}))
	wait.Until(t, "the path's file goes", func() bool { return gone("/n/d/goes") })
	if has(t, source, "d/goes") {
		t.Error("it is in the under file system still")
	}
}

// A pinned file stays while others make room, until it is unpinned.
func TestPin(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	files := []string{"pinned", "first", "a", "b", "c", "d", "e", "f", "g", "h"}
	for _, name := range files {
		must(t, os.WriteFile(filepath.Join(root, name), make([]byte, 1<<20), 0o644))
	}
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, Quota: 5 << 20, BlockSize: 1 << 20})
	f, ctx := c.Client(), t.Context()
	load := func(names ...string) {
		for _, name := range names {
			must(t, f.Load(ctx, stat(t, f, "/"+name), func(int64) {}))
		}
	}
	cached := func(name string) bool { return stat(t, f, "/"+name).Percent == 100 }
	load("pinned", "first")
	must(t, f.ChangeSettings(ctx, "/pinned", client.SettingsChange{Pinned: new(true)}))
	load(files[2:]...)
	wait.Until(t, "what is not pinned is evicted", func() bool { return !cached("first") })
	if !cached("pinned") {
		t.Error("the pinned file was evicted")
	}
	must(t, f.ChangeSettings(ctx, "/pinned", client.SettingsChange{Pinned: new(false)}))
	wait.Until(t, "it is evicted", func() bool {
		load("first", "a", "b", "c", "d")
		load("e", "f", "g", "h")
		return !cached("pinned")
	})
}

// The leader has workers make copies that lack, and drop those that are too many.
func TestCopies(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(root, "d", "sub"), 0o755))
	must(t, os.WriteFile(filepath.Join(root, "d", "sub", "f"), make([]byte, 3<<20), 0o644))
	must(t, os.WriteFile(filepath.Join(root, "other"), make([]byte, 1<<20), 0o644))
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 3, Root: root, BlockSize: 1 << 20, CopiesEvery: 20 * time.Millisecond})
	f, ctx := c.Client(), t.Context()
	copies := func(least, most int) func() bool {
		return func() bool {
			for _, b := range stat(t, f, "/d/sub/f").Blocks {
				n := 0
				for _, l := range b.Locations {
					if l.Cached() {
						n++
					}
				}
				if n < least || n > most {
					return false
				}
			}
			return true
		}
	}
	must(t, f.ChangeSettings(ctx, "/d", client.SettingsChange{CopiesMin: new(2)}))
	wait.Until(t, "two workers hold each block", copies(2, 3))
	c.StopMaster(0)
	c.StartMaster(0)
	if got := settingsText(t, f); got != "/d" {
		t.Errorf("after a restart there are settings for %q", got)
	}
	must(t, f.ChangeSettings(ctx, "/d", client.SettingsChange{CopiesMin: new(3)}))
	wait.Until(t, "three workers hold each block", copies(3, 3))
	must(t, f.ChangeSettings(ctx, "/d", client.SettingsChange{CopiesMin: new(0), CopiesMax: new(1)}))
	wait.Until(t, "one worker holds each block", copies(1, 1))
	if stat(t, f, "/other").Percent != 0 {
		t.Error("a file was loaded for which nothing is set")
	}
	want(t, f.ChangeSettings(ctx, "/d/sub", client.SettingsChange{CopiesMin: new(2)}), syscall.EINVAL, "at most 1")
}

// Shares hold for what was cached before they were set, for what comes later, and after a worker's restart.
func TestCacheShares(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for dir, files := range map[string]int{"sure": 4, "capped": 8, "other": 20} {
		must(t, os.Mkdir(filepath.Join(root, dir), 0o755))
		for i := range files {
			must(t, os.WriteFile(filepath.Join(root, dir, fmt.Sprint(i)), make([]byte, 1<<20), 0o644))
		}
	}
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, Quota: 16 << 20})
	f, ctx := c.Client(), t.Context()
	load := func(dir string, files int) {
		for i := range files {
			must(t, f.Load(ctx, stat(t, f, fmt.Sprint(dir, "/", i)), nil))
		}
	}
	set := func(path, terms string) error {
		return f.ChangeSettings(ctx, path, client.SettingsChange{Properties: map[string]string{paths.SharesProperty: terms}})
	}
	await := func(want string) {
		t.Helper()
		wait.Until(t, "the shares use "+want, func() bool {
			workers, err := f.Workers(ctx)
			must(t, err)
			var got []string
			for _, u := range client.SumShares(workers) {
				got = append(got, fmt.Sprint(u.Path, " ", u.Used>>20))
			}
			return strings.Join(got, ", ") == want
		})
	}
	load("/sure", 4)
	must(t, set("/sure", "min=30%"))
	must(t, set("/capped", "max=20%"))
	want(t, set("/other", "min=80%"), syscall.EINVAL, "110%")
	want(t, set("/other", "max=much"), syscall.EINVAL, "max=much")
	await("/capped 0, /sure 4")
	load("/other", 20)
	load("/capped", 8)
	await("/capped 3, /sure 4")
	wait.Until(t, "what exceeds the share is evicted", func() bool { return stat(t, f, "/capped/4").Percent == 0 })

	c.StopWorker(0)
	c.StartWorker(0)
	c.WaitForWorkers(1)
	must(t, f.ChangeSettings(ctx, "/capped", client.SettingsChange{Remove: []string{paths.SharesProperty}}))
	await("/sure 4")
	must(t, f.ChangeSettings(ctx, "/sure", client.SettingsChange{Remove: []string{paths.SharesProperty}}))
	await("")
}

func TestConfiguredShares(t *testing.T) {
	for text, problem := range map[string]string{"/a min=20%; /b max=5%": "", "/a min=60%; /b min=60%": "120%", "/a min=1": "goosefs.master.cache.shares"} {
		c, _, err := conf.Load(conf.Input{Args: []string{"goosefs.master.cache.shares=" + text}, Env: func(string) string { return "" }, EtcDir: t.TempDir(), Role: conf.RoleMaster})
		must(t, err)
		o, err := master.FromConf(c, "test", nil)
		if problem == "" && (err != nil || len(o.CacheShares) != 2) || problem != "" && !strings.Contains(fmt.Sprint(err), problem) {
			t.Errorf("%s: %v, %v", text, o.CacheShares, err)
		}
	}
}

func TestLoadFailsBeyondItsShare(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	must(t, os.WriteFile(filepath.Join(root, "f"), make([]byte, 2<<20), 0o644))
	f := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, Quota: 16 << 20}).Client()
	must(t, f.ChangeSettings(t.Context(), "/", client.SettingsChange{Properties: map[string]string{paths.SharesProperty: "max=10%"}}))
	job, err := f.StartLoad(t.Context(), "/", client.LoadOptions{})
	must(t, err)
	wait.Until(t, "the job has ended", func() bool {
		job, err = f.Job(t.Context(), job.ID)
		return err != nil || job.Status == "COMPLETED" || job.Status == "FAILED"
	})
	if err != nil || job.Status != "FAILED" {
		t.Errorf("%+v, %v", job, err)
	}
}
