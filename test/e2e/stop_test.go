package e2e_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/need"
	"goosefs/test/wait"
)

// TestStop ends a cluster by Ctrl-C, by `goosefs down`, by kill -9 of `goosefs up`, and by kill -9 of everything. Each
// time no process is left, and the next `up` in the folder is warm: no byte of a file comes from the source again.
func TestStop(t *testing.T) {
	need.Long(t, "runs whole clusters")
	executable(t)
	root := publicDir(t)
	tr := growTree(t, root, 60, 6, sized(24<<20, 256<<20))
	web := newNginx(t, root)
	web.start()
	c := newCluster(t, web.url(), ownTiers(publicDir(t))...)
	c.startCold()
	tr.verify(t, c.path())
	if n := fetched(web); n == 0 {
		t.Fatal("the source was never asked for a file; its log:\n" + strings.Join(web.requests(), "\n"))
	}

	for _, end := range []struct {
		name string
		do   func(pods map[string]int)
	}{
		{"Ctrl-C", func(map[string]int) { c.stop() }},
		{"goosefs down", func(map[string]int) {
			if said := c.goosefs("down", "--dir", c.dir); !strings.HasSuffix(said, "\nstopped\n") {
				t.Errorf("down says %q", said)
			}
			if code := c.up.Wait(t); code != 0 {
				t.Errorf("up ends with code %d", code)
			}
		}},
		{"kill -9 of up", func(map[string]int) {
			c.up.Signal(syscall.SIGKILL)
			c.up.Wait(t)
		}},
	} {
		pods := c.processes()
		if len(pods) != 7 {
			t.Fatalf("not 7 pods run: %v", pods)
		}
		end.do(pods)
		wait.Until(t, "all pods end after "+end.name, func() bool { return len(c.processes()) == 0 })
		if strings.HasPrefix(end.name, "kill") { // nothing lands in the folder below
			wait.Until(t, "the mount is dead", func() bool { return errnoOf(os.Mkdir(filepath.Join(c.mount, "new"), 0o755)) == syscall.ENOTCONN })
		} else {
			wait.Until(t, "the mount is gone after "+end.name, func() bool { return mountedAt(c.mount) == "" })
		}
		c.restartWarm(tr, web)
	}

	t.Log("kill -9 of up, and at once up again")
	c.up.Signal(syscall.SIGKILL)
	c.up.Wait(t)
	c.restartWarm(tr, web)

	t.Log("kill -9 of all pods and of up")
	c.up.Signal(syscall.SIGSTOP) // else it would start them again
	for pod := range c.processes() {
		c.signal(pod, syscall.SIGKILL)
	}
	c.up.Signal(syscall.SIGKILL)
	c.up.Wait(t)
	wait.Until(t, "the mount is dead", func() bool {
		_, err := os.ReadDir(c.path())
		return errnoOf(err) == syscall.ENOTCONN
	})
	c.restartWarm(tr, web)
}

// A stopped cluster's folder is moved away, and a new cluster in its place gets the same addresses. The commands of the first one do not
// reach the second.
func TestAddressesOfAStoppedClusterAreTaken(t *testing.T) {
	need.Long(t, "runs whole clusters")
	c := newCluster(t, "file://"+publicDir(t), append(ownTiers(publicDir(t)), "replicas: 3", "replicas: 1")...)
	c.startCold()
	c.stop()
	moved := c.dir + ".old"
	must(t, os.Rename(c.dir, moved))
	c.write("runtime.yaml", append(ownTiers(publicDir(t)), "replicas: 3\n  tiered", "replicas: 1\n  tiered"))
	c.startCold()
	c.goosefs("fs", "mkdir", "/kept")

	stale := filepath.Join(moved, "conf")
	for _, command := range []string{"fs rm -R /kept", "fs ls /", "fs masterInfo", "fsadmin report"} {
		r := c.tryWith(stale, strings.Fields(command)...)
		if r.code != 255 || r.stdout != "" || !strings.Contains(r.stderr, "another cluster answers at hbase-master-") {
			t.Errorf("goosefs %s: exit code %d\n%s%s", command, r.code, r.stdout, r.stderr)
		}
	}
	if r := c.tryWith(stale, "fs", "test", "-d", "/kept", "--masters", "hbase-master-0:26000"); r.code != 0 {
		t.Errorf("with masters named on the command line: exit code %d\n%s", r.code, r.stderr)
	}
}

// restartWarm runs `up` again and reads everything, of which nothing may come from the source.
func (c *cluster) restartWarm(tr *tree, web *webServer) {
	c.t.Helper()
	before := fetched(web)
	c.startCold()
	if !strings.Contains(c.up.Out.String(), "warm start") {
		c.t.Error("up does not say that it starts warm")
	}
	tr.verify(c.t, c.path())
	if n := fetched(web) - before; n != 0 {
		requests := web.requests()
		c.t.Errorf("%d files were fetched again, the last ones by\n%s", n, strings.Join(requests[max(0, len(requests)-20):], "\n"))
	}
}

// fetched counts the answers of the source so far that held bytes of a file. A server writes an answer down after it
// was read, so it is asked until it has no more to tell.
func fetched(web *webServer) int {
	for n := -1; ; time.Sleep(200 * time.Millisecond) {
		was := n
		if n = web.bodies(); n == was {
			return n
		}
	}
}

// bodies counts the lines of the access log that tell of bytes of a file.
func (s *webServer) bodies() int {
	n := 0
	body := regexp.MustCompile(`^GET 20[06] [1-9]\d* \S*[^/]$`)
	for _, line := range s.requests() {
		if body.MatchString(line) {
			n++
		}
	}
	return n
}
