package daemon

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T, args ...string) *conf.Conf {
	c, _, err := conf.Load(conf.Input{Args: args, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
	check(t, err)
	return c
}

func TestSourceShowsOnlyTheUsersFiles(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"mine", "work/f", "j/f", "j.aside-1/f", "m/f", "keys/ca.key", "token", "sealing", "audit", "audit.1", "backups/f", "w/f", "neighbor/f"} {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	cache, err := blockcache.Open(blockcache.Options{Tiers: []blockcache.Tier{{Alias: "SSD", Dirs: []blockcache.Dir{{Path: dir + "/tier", Quota: 1 << 20}}}}})
	check(t, err)
	check(t, cache.Close())
	var args []string
	for property, name := range map[string]string{
		"work.dir": "work", "master.journal.folder": "j", "master.metastore.dir": "m", "security.tls.folder": "keys", "security.token.file": "token",
		"master.secrets.key.file": "sealing", "master.audit.logging.file": "audit", "master.backup.directory": "backups", "worker.data.folder": "w",
		"worker.tieredstore.level0.dirs.path": "tier",
	} {
		args = append(args, "goosefs."+property+"="+filepath.Join(dir, name))
	}
	c, registry := load(t, args...), Registry("@test-"+rand.Text())
	stop, err := registry.Publish(Record{Masters: c.MasterAddresses(), State: OwnPlaces(load(t, "goosefs.work.dir="+dir+"/neighbor"))})
	check(t, err)
	state := newSet(c, registry)
	state.Now()
	stop() // its folders stay hidden

	for source, want := range map[string]string{dir: "mine", dir + "/tier": ""} {
		u, _, err := scheme.OpenHiding(source, nil, nil, state)
		check(t, err)
		var shown []string
		for info, err := range u.List(t.Context(), "") {
			if check(t, err); info.Omitted == nil {
				shown = append(shown, info.Name)
			}
		}
		if strings.Join(shown, " ") != want {
			t.Errorf("%s shows %q", source, shown)
		}
	}
	if _, _, err := scheme.OpenHiding("/proc/self", nil, nil, state); ufs.Errno(err) != syscall.EACCES {
		t.Errorf("/proc/self: %v", err)
	}
	_, _, err = scheme.OpenHiding("s3://bucket", map[string]string{"goosefs.underfs.s3.web.identity.token.file": dir + "/keys/ca.key"}, nil, state)
	if err == nil || !strings.Contains(err.Error(), "no token of an identity") {
		t.Errorf("a key as a token: %v", err)
	}
}
