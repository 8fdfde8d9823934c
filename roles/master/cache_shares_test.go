package master_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/paths"
	"goosefs/roles/master"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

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
