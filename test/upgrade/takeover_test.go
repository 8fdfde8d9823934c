package upgrade

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/program"
	"goosefs/test/wait"
)

// TestFailedTakeover installs a program that cannot serve a read-only mount, and then one that can.
func TestFailedTakeover(t *testing.T) {
	old, now := programs(t)
	c := newCluster(t)
	must(t, os.WriteFile(filepath.Join(c.dir, "ufs", "f"), []byte("kept"), 0o644))
	c.launchAll(now)
	installed := filepath.Join(c.dir, "goosefs")
	install(t, old, installed)
	c.start(installed, "fuse", "h1")
	file, err := os.Open(filepath.Join(c.mount, "f"))
	must(t, err)
	defer file.Close()
	doctor := func(healthy bool, text string) {
		t.Helper()
		wait.NoError(t, "doctor says "+text, func() error {
			if said, err := c.run(now, "fsadmin", "doctor", "clients"); (err == nil) != healthy || !strings.Contains(said, text) {
				return fmt.Errorf("%v\n%s", err, said)
			}
			return nil
		})
	}

	install(t, "/bin/false", installed)
	doctor(true, "No proxy or mount is known to be at fault")
	c.replaceServer(c.versionOf(old))
	doctor(false, "The takeover of the mount at "+c.mount)
	install(t, now, installed)
	c.replaceServer(c.versionOf(now))
	doctor(true, "No proxy or mount is known to be at fault")
	openFile{File: file, t: t, here: file.Name()}.reads("kept")
}

// versionOf returns the release that a program names.
func (c *cluster) versionOf(binary string) string {
	c.t.Helper()
	said, err := c.run(binary, "--version")
	must(c.t, err)
	return regexp.MustCompile(`\d+\.\d+\.\d+\S*`).FindString(said)
}

// replaceServer ends the process that serves the mount, and checks the release of the one that takes over. If the installed program
// fails, the earlier one takes over and logs the same. It starts no process, which would close and so publish the test's open files.
func (c *cluster) replaceServer(release string) {
	c.t.Helper()
	holder := c.running["fuse h1"]
	var children []string
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", holder.Pid()))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		children = append(children, strings.Fields(string(text))...)
	}
	if len(children) != 1 {
		program.Need(c.t, fmt.Errorf("the mount is served by %v, not by one process of its own", children))
	}
	logged := len(holder.Out.String())
	pid, err := strconv.Atoi(children[0])
	must(c.t, errors.Join(err, syscall.Kill(pid, syscall.SIGTERM)))
	wait.Until(c.t, "another process has taken over", func() bool { return strings.Contains(holder.Out.String()[logged:], "took over the mount") })
	if got := c.servingRelease(); got != release {
		c.t.Fatalf("release %s serves the mount, want %s", got, release)
	}
	c.t.Logf("release %s has taken over the mount", release)
}

// servingRelease asks the process that serves the mount for its release.
func (c *cluster) servingRelease() (release string) {
	c.t.Helper()
	wait.NoError(c.t, "the mount tells its release", func() error {
		direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
		reply, err := direct.Get("http://" + c.addresses["h1"] + ":" + mountWebPort + "/metrics")
		if err != nil {
			return err
		}
		defer reply.Body.Close()
		page, err := io.ReadAll(reply.Body)
		found := regexp.MustCompile(`goosefs_build_info\{release="(.*?)"`).FindSubmatch(page)
		if found == nil {
			return errors.Join(err, fmt.Errorf("%s without goosefs_build_info", reply.Status))
		}
		release = string(found[1])
		return nil
	})
	return release
}
