package upgrade

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/test/workload"
)

// TestUpgradeBeforeTheFirstChange upgrades a cluster that has only been read, so its journal has an early format and its write-back log is
// closed. Writes begin while a released master leads and all workers are new.
func TestUpgradeBeforeTheFirstChange(t *testing.T) {
	old, now := programs(t)
	t.Run("the released leader opens the log", func(t *testing.T) { upgradeBeforeTheFirstChange(t, old, now, false) })
	t.Run("a new leader has opened it", func(t *testing.T) { upgradeBeforeTheFirstChange(t, old, now, true) })
}

func upgradeBeforeTheFirstChange(t *testing.T, old, now string, newMasterLeadsFirst bool) {
	c := newCluster(t)
	store := filepath.Join(c.dir, "ufs")
	must(t, os.Mkdir(filepath.Join(store, "web"), 0o755))
	l := newLoad(c, writeDataset(t, filepath.Join(store, "web")))
	c.launchAll(old)
	c.elect(old, "h3")
	installed := filepath.Join(c.dir, "goosefs")
	install(t, old, installed)
	c.writable = true
	c.start(installed, "fuse", "h1")
	must(t, l.readMount(t.Context(), 0))

	for _, h := range c.hosts {
		c.stop("worker", h)
		c.start(now, "worker", h)
	}
	c.stop("master", "h1")
	if commands := strings.ToLower(c.journalOf(old, "h1")); !strings.Contains(commands, "web") || strings.Contains(commands, "openlog") {
		t.Fatalf("the journal is not that of a cluster that has only been read:\n%s", commands)
	}
	c.start(now, "master", "h1")
	c.healthy()
	if newMasterLeadsFirst {
		c.elect(now, "h1")
		must(t, l.read(t.Context(), 0))
	}
	c.elect(old, "h3")
	c.healthy()

	l.begin(old, now)
	defer l.end()
	writer, err := workload.Start(filepath.Join(c.mount, "w"), 1)
	must(t, err)
	defer writer.Stop()
	goOn := func(when string) {
		t.Helper()
		c.writersGoOn(map[string]*workload.Program{"folder": writer}, when)
		l.goOn()
	}
	goOn("under the released leader")
	c.elect(now, "h1")
	goOn("under a new leader of released masters")
	for _, h := range c.hosts[1:] {
		c.stop("master", h)
		c.start(now, "master", h)
		c.healthy()
		goOn("with the upgrade of " + h)
	}
	install(t, now, installed)
	c.replaceServer(c.versionOf(now))
	goOn("with the upgrade of the mount")

	report, err := writer.Stop()
	must(t, err)
	if report.Failed > 0 {
		t.Errorf("%d calls failed, the last: %s", report.Failed, report.Failure)
	}
	_, err = c.run(now, "fs", "flush", "/w")
	must(t, errors.Join(err, report.Left.Compare(filepath.Join(c.mount, "w")), report.Left.Compare(filepath.Join(store, "w"))))
}

// journalOf returns the commands in the journal of a stopped master.
func (c *cluster) journalOf(binary, host string) (commands string) {
	c.t.Helper()
	out := c.t.TempDir()
	_, err := c.run(binary, "readJournal", "--dir", filepath.Join(c.dir, host, "master"), "-outputDir", out)
	must(c.t, err)
	must(c.t, filepath.WalkDir(out, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "edits.txt" {
			return err
		}
		text, err := os.ReadFile(name)
		commands += string(text)
		return err
	}))
	return commands
}
