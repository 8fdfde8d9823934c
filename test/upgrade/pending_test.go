package upgrade

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/s3test"
	"goosefs/test/wait"
	"goosefs/test/workload"
)

// TestUpgradeWithPendingWrites upgrades a cluster while programs write through a mount, to a folder and to a bucket. A second bucket
// takes no writes until all is upgraded: what the old version has left pending for it must arrive.
func TestUpgradeWithPendingWrites(t *testing.T) {
	old, now := programs(t)
	c := newCluster(t)
	s3 := t.TempDir()
	g := s3test.StartOn(t, s3, c.addresses["h1"]+":19000", "owner", "owners-secret")
	gate, closed := gateTo(t, g.Endpoint)
	c.launchAll(old)
	stores := map[string]string{"folder": filepath.Join(c.dir, "ufs", "folder")}
	must(t, os.Mkdir(stores["folder"], 0o755))
	for name, endpoint := range map[string]string{"bucket": "http://" + g.Endpoint, "held": gate} {
		bucket := g.Bucket(t)
		stores[name] = filepath.Join(s3, bucket)
		options := map[string]string{"fs.s3a.endpoint": endpoint, "aws.accessKeyId": g.Key, "aws.secretKey": g.Secret}
		must(t, c.fs.Mount(t.Context(), "/"+name, "s3://"+bucket, client.MountOptions{Options: options}))
	}
	installed := filepath.Join(c.dir, "goosefs")
	install(t, old, installed)
	c.writable = true
	c.start(installed, "fuse", "h1")
	held := c.leavePending(closed, stores["held"])

	writers := map[string]*workload.Program{}
	for i, name := range []string{"folder", "bucket"} {
		p, err := workload.Start(filepath.Join(c.mount, name, "w"), uint64(i))
		must(t, err)
		defer p.Stop()
		must(t, p.WriteCheckpoints())
		writers[name] = p
	}
	c.writersGoOn(writers, "before the upgrade")
	for i, h := range c.hosts {
		c.replace(now, h)
		c.writersGoOn(writers, "with the upgrade of "+h)
		if i == 0 {
			c.elect(now, h)
			c.writersGoOn(writers, "under a new leader of old masters")
		}
	}
	install(t, now, installed)
	c.replaceServer(c.versionOf(now))
	c.writersGoOn(writers, "with the upgrade of the mount")

	left := map[string]workload.Tree{"held": held}
	for name, p := range writers {
		report, err := p.Stop()
		must(t, err)
		if left[name] = report.Left; report.Failed > 0 {
			t.Errorf("%d calls failed in the %s, the last: %s", report.Failed, name, report.Failure)
		}
		t.Logf("%d steps in the %s", report.Steps, name)
	}
	must(t, held.Compare(filepath.Join(c.mount, "held", "w")))
	closed.Store(false)
	if _, err := c.run(now, "fs", "flush"); err != nil {
		t.Error(err)
	}
	for name, tree := range left {
		if err := errors.Join(tree.Compare(filepath.Join(c.mount, name, "w")), tree.Compare(filepath.Join(stores[name], "w"))); err != nil {
			t.Error(err)
		}
	}
}

// gateTo passes requests on to an S3 server. While it is closed, those that change something fail.
func gateTo(t *testing.T, endpoint string) (address string, closed *atomic.Bool) {
	closed = new(atomic.Bool)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: endpoint})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if closed.Load() && r.Method != http.MethodGet && r.Method != http.MethodHead {
			http.Error(w, "closed", http.StatusInternalServerError)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL, closed
}

// leavePending stores some files, closes the gate, and writes what then stays pending. It returns what the directory has.
func (c *cluster) leavePending(closed *atomic.Bool, store string) workload.Tree {
	t, dir := c.t, filepath.Join(c.mount, "held", "w")
	tree := workload.Tree{"old": {Dir: true}}
	seed := uint64(0)
	write := func(name string, length int) {
		seed++
		tree[name] = workload.File{Seed: seed, Length: length}
		must(t, os.WriteFile(filepath.Join(dir, name), tree[name].Bytes(), 0o644))
	}
	must(t, os.MkdirAll(filepath.Join(dir, "old"), 0o755))
	for _, name := range []string{"overwritten", "overwritten-large", "old/f"} {
		write(name, 100)
	}
	wait.Until(c.t, "the first files are stored", func() bool { return tree.Compare(filepath.Join(store, "w")) == nil })
	closed.Store(true)
	for name, length := range map[string]int{"empty": 0, "small": 10, "medium": 100 << 10, "large": 20 << 20, "overwritten": 200, "overwritten-large": 2 << 20} {
		write(name, length)
	}
	must(t, os.Rename(filepath.Join(dir, "old"), filepath.Join(dir, "new")))
	tree["new"], tree["new/f"] = tree["old"], tree["old/f"]
	delete(tree, "old")
	delete(tree, "old/f")
	return tree
}

// writersGoOn returns when each program has made some more steps.
func (c *cluster) writersGoOn(writers map[string]*workload.Program, when string) {
	c.t.Helper()
	for name, p := range writers {
		before, _ := p.Report()
		wait.Until(c.t, "the program in the "+name+" goes on", func() bool {
			now, err := p.Report()
			must(c.t, err)
			if now.Failed > 0 {
				c.t.Fatalf("%s, %d calls failed in the %s, the last: %s", when, now.Failed, name, now.Failure)
			}
			return now.Steps > before.Steps+30
		})
	}
}

// elect makes the master of a host lead.
func (c *cluster) elect(program, host string) {
	wait.Until(c.t, host+" leads", func() bool {
		_, err := c.run(program, "fsadmin", "journal", "quorum", "elect", "-address", host+":9202")
		return err == nil
	})
}

// install puts a program at a path, as a package does.
func install(t *testing.T, program, at string) {
	if out, err := exec.Command("install", program, at).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
