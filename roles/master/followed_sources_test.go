package master_test

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

const syncInterval = "goosefs.user.file.metadata.sync.interval"

// configured gives a master in simulated time the sync intervals of a configuration.
func configured(t *testing.T, o *master.Options, properties ...string) {
	c, _, err := conf.Load(conf.Input{Args: properties, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
	must(t, err)
	read, err := master.FromConf(c, "test", nil)
	must(t, err)
	o.SyncInterval, o.FollowInterval, o.Election, o.Heartbeat = read.SyncInterval, read.FollowInterval, 2*time.Second, time.Second
}

func TestNewSourcesAreFollowed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		properties []string
		onPath     string
		asks       client.StatOptions
		shows      bool
	}{
		"by default":              {shows: true},
		"never, on the masters":   {properties: []string{syncInterval + "=-1"}},
		"an hour, on the masters": {properties: []string{syncInterval + "=1h"}},
		"never, on the path":      {onPath: "-1"},
		"never, in the call":      {asks: client.StatOptions{MaxAge: -1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				source := mem.New()
				source.Put("a", nil)
				m := alone(t, func(o *master.Options) {
					configured(t, o, c.properties...)
				}, map[string]ufs.UFS{"mem://s": source})
				must(t, m.Mount(t.Context(), "/s", "mem://s", client.MountOptions{}))
				must(t, m.UpdateMount(t.Context(), "/s", client.MountOptions{ReadOnly: true}))
				if c.onPath != "" {
					must(t, m.ChangeSettings(t.Context(), "/s", client.SettingsChange{Properties: map[string]string{syncInterval: c.onPath}}))
				}
				for _, err := range m.List(t.Context(), "/s", c.asks) {
					must(t, err)
				}
				source.Put("b", nil)
				time.Sleep(time.Minute)
				if _, err := m.Stat(t.Context(), "/s/b", c.asks); (err == nil) != c.shows {
					t.Errorf("a minute later: %v", err)
				}
			})
		})
	}
}

func TestExistingSourcesAreNotFollowed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sources := map[string]ufs.UFS{"mem://old": mem.New(), "mem://new": mem.New()}
		journal, meta := t.TempDir(), t.TempDir()
		start := func(earlier bool) *lone {
			return alone(t, func(o *master.Options) {
				configured(t, o)
				if o.JournalDir, o.MetaDir = journal, meta; earlier {
					o.FollowInterval = 0
				}
			}, sources)
		}
		for _, name := range []string{"old", "new"} {
			m := start(name == "old")
			must(t, m.Mount(t.Context(), "/"+name, "mem://"+name, client.MountOptions{}))
			wantNames(t, m.FS, "/"+name, false)
			put(t, sources["mem://"+name], "f", "")
			must(t, m.Master.Close())
		}
		m := start(false)
		time.Sleep(time.Minute)
		wantNames(t, m.FS, "/old", false)
		wantNames(t, m.FS, "/new", false, "f")
	})
}

func TestKnownFilesDoNotWaitForASilentSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 1, 200, nil)
		below(t, f.FS, "/set", client.StatOptions{})
		time.Sleep(time.Hour)
		f.bucket.delay.Store(int64(time.Hour))
		stat(t, f.FS, f.files[0]) // it finds out
		for _, p := range f.files {
			began := time.Now()
			stat(t, f.FS, p)
			if waited := time.Since(began); waited > time.Second {
				t.Fatalf("%s has waited %s", p, waited)
			}
			time.Sleep(time.Second)
		}
		f.bucket.delay.Store(0)
		f.bucket.Put("set/d0/f0", []byte("longer"))
		time.Sleep(time.Hour)
		if info := stat(t, f.FS, f.files[0]); info.Length != 6 {
			t.Errorf("after the outage: %d bytes", info.Length)
		}
	})
}
