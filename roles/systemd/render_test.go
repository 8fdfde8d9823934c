package systemd

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/roles/systemd/units"
)

var update = flag.Bool("update", false, "write the golden files anew")

// example is a cluster of which one host has all three roles.
func example(t *testing.T) cluster {
	t.Helper()
	docs, _, err := manifest.ReadPaths([]string{"testdata/cluster.yaml"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	d, r, _, err := manifest.Bind(docs, "")
	if err != nil {
		t.Fatal(err)
	}
	return cluster{dataset: d, runtime: r, masters: []string{"m1", "m2", "a"}, workers: []string{"a", "w1"}, mounts: []string{"a"}, mountPoint: "/mnt/goose-fs", program: "/usr/bin/goosefs", tls: "REQUIRED"}
}

// withoutTLS is a cluster whose install scripts need no certificates.
func withoutTLS(c cluster) cluster {
	c.tls, c.workers = "OFF", c.masters
	return c
}

// TestGolden compares the files of each kind of host with testdata/golden. Run it with -update after a change, and read what
// changed.
func TestGolden(t *testing.T) {
	files, err := example(t).render()
	if err != nil {
		t.Fatal(err)
	}
	golden := map[string]bool{}
	for _, f := range files {
		if f.host == "m2" || f.host == "w1" && strings.HasSuffix(f.name, ".service") {
			continue // as m1 and a
		}
		name := filepath.Join("testdata", "golden", f.host, f.name)
		golden[name] = true
		text := fmt.Sprintf("mode %o\n%s", f.mode, f.text)
		if *update {
			if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(name)
		if err != nil {
			t.Error(err)
		} else if string(want) != text {
			t.Errorf("%s is not what is rendered:\n%s", name, text)
		}
	}
	kept, err := filepath.Glob("testdata/golden/*/*")
	if err != nil || len(kept) != len(golden) {
		t.Errorf("%d golden files for %d files, %v", len(kept), len(golden), err)
	}
}

// Secrets are in files that only their owner reads.
func TestSecretsArePrivate(t *testing.T) {
	files, err := example(t).render()
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, f := range files {
		if strings.Contains(string(f.text), "hush") {
			found++
			if f.mode != 0o600 {
				t.Errorf("%s/%s has a secret and the mode %o", f.host, f.name, f.mode)
			}
		}
	}
	if found < 3 {
		t.Errorf("%d files have secrets: the test looks for the wrong text", found)
	}
}

// Each process reads what was rendered as the values that were meant, and no property is unknown.
func TestRenderedProperties(t *testing.T) {
	c := example(t)
	c.dataset.Mounts[1].Path = "/"
	files, err := c.render()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := write(dir, files); err != nil {
		t.Fatal(err)
	}
	environment := map[string]string{"GOOSEFS_CONF_DIR": filepath.Join(dir, "a")}
	for _, role := range []string{"master", "worker"} { // a shell reads such a file as systemd does
		out, err := exec.Command("sh", "-c", ". "+filepath.Join(dir, "a", role+".env")+`; printf %s "$GOOSEFS_`+strings.ToUpper(role)+`_JAVA_OPTS"`).Output()
		if err != nil {
			t.Fatal(err)
		}
		environment["GOOSEFS_"+strings.ToUpper(role)+"_JAVA_OPTS"] = string(out)
	}
	for _, want := range []struct {
		role        conf.Role
		name, value string
	}{
		{conf.RoleMaster, "goosefs.master.rpc.port", "26000"},
		{conf.RoleMaster, "goosefs.master.rpc.addresses", "m1:26000,m2:26000,a:26000"},
		{conf.RoleMaster, "goosefs.master.embedded.journal.addresses", "m1:9202,m2:9202,a:9202"},
		{conf.RoleMaster, "goosefs.master.mount.table.root.ufs", "cosn://bucket/data"},
		{conf.RoleMaster, "goosefs.master.mount.table.root.option.fs.cosn.userinfo.secretKey", "hush-mount"},
		{conf.RoleWorker, "goosefs.master.mount.table.root.option.fs.cosn.userinfo.secretKey", ""},
		{conf.RoleWorker, "aws.secretKey", `hush $HOME "all"`},
		{conf.RoleWorker, "goosefs.worker.rpc.port", "26003"},
		{conf.RoleWorker, "goosefs.worker.tieredstore.level1.dirs.path", "/mnt/disk1/default/hbase,/mnt/disk2/default/hbase"},
		{conf.RoleUser, "aws.secretKey", ""},
		{conf.RoleUser, "goosefs.master.rpc.port", "26000"},
	} {
		cfg, warnings, err := conf.Load(conf.Input{Role: want.role, Env: func(name string) string { return environment[name] }})
		if err != nil || len(warnings) > 0 {
			t.Fatalf("%s: %v, %v", want.role, err, warnings)
		}
		if e, _ := cfg.Lookup(want.name); e.Value != want.value {
			t.Errorf("%s: %s=%s, want %s", want.role, want.name, e.Value, want.value)
		}
	}
}

func TestMistakes(t *testing.T) {
	for _, c := range []struct {
		change func(*cluster)
		says   string
	}{
		{func(c *cluster) { c.masters = nil }, "--masters: 0 hosts; write an odd number"},
		{func(c *cluster) { c.masters = c.masters[:2] }, "--masters: 2 hosts; write an odd number"},
		{func(c *cluster) { c.workers = nil }, "--workers: name at least one host"},
		{func(c *cluster) { c.workers = []string{"a", "a"} }, "--workers: a is there twice"},
		{func(c *cluster) { c.mounts = []string{"../x"} }, `--mounts: "../x" is not the name of a host`},
		{func(c *cluster) { c.tls, c.mounts = "OFF", []string{"h"} }, "would refuse h, w1: render with --tls required"},
		{func(c *cluster) {
			c.tls, c.mounts, c.runtime.Properties[networksProperty] = "OFF", []string{"h"}, "10.1.0.0/16"
		}, "would refuse w1: "},
		{func(c *cluster) { c.mountPoint = "mnt" }, `--mount: "mnt" is not the absolute path`},
		{func(c *cluster) { c.program = "/my programs/goosefs" }, "--program: "},
		{func(c *cluster) {
			c.runtime.Properties = map[string]string{"goosefs.master.embedded.journal.port": "x"}
		}, "write a port"},
	} {
		in := example(t)
		c.change(&in)
		if _, err := in.render(); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("got %v, want %s", err, c.says)
		}
	}
}

func TestEscapePath(t *testing.T) {
	for path, want := range map[string]string{"/mnt/goosefs": "mnt-goosefs", "/mnt/a-b//.c/": `mnt-a\x2db-.c`, "/.a b": `\x2ea\x20b`} {
		if got := units.Mount(path); got != "goosefs-fuse@"+want+".service" {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}

// A second call removes what a host does not need any more.
func TestWriteAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "out[1]")
	c := example(t)
	for _, workers := range [][]string{{"a", "w1"}, {"w1"}} {
		c.workers = workers
		files, err := c.render()
		if err != nil {
			t.Fatal(err)
		}
		if err := write(dir, files); err != nil {
			t.Fatal(err)
		}
		_, err = os.Stat(filepath.Join(dir, "a", units.Worker))
		if there := err == nil; there != (len(workers) == 2) {
			t.Errorf("workers %v: the unit is there: %t", workers, there)
		}
	}
	if err := write("/dev/null", []file{{host: "a", name: "x"}}); err == nil {
		t.Error("no folder to write to, and no error")
	}
}

// The install script writes to a folder what it would write to the host, and again, and says what is missing.
func TestInstallToAFolder(t *testing.T) {
	dir := t.TempDir()
	files, err := withoutTLS(example(t)).render()
	if err != nil {
		t.Fatal(err)
	}
	if err := write(dir, files); err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(dir, "root")
	install := func(host string) (string, error) {
		cmd := exec.Command(filepath.Join(dir, host, "install"))
		cmd.Env = append(os.Environ(), "DESTDIR="+root)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := install("a"); err == nil || !strings.Contains(out, "there is no /usr/bin/goosefs") {
		t.Errorf("without the program: %v, %s", err, out)
	}
	if err := os.WriteFile(filepath.Join(dir, "a", "goosefs"), []byte("program"), 0o644); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if out, err := install("a"); err != nil {
			t.Fatalf("%v, %s", err, out)
		}
	}
	for name, mode := range map[string]os.FileMode{
		"usr/bin/goosefs": 0o755, "etc/goosefs/goosefs-site.properties": 0o644, "etc/goosefs/worker.env": 0o600,
		"etc/systemd/system/goosefs-fuse@.service": 0o644,
	} {
		if info, err := os.Stat(filepath.Join(root, name)); err != nil || info.Mode() != mode {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
}
