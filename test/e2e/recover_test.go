package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// Two of three masters die. The command recovers the third in its running process, the mount goes on, and the old members are fenced.
func TestRecover(t *testing.T) {
	need.Long(t, "runs whole clusters")
	h := newHosts(t)
	start := func(host string) *program.Process {
		h.start(host, "master", nil, defines(h.properties()), defines(h.own(host)))
		return h.processes[host]
	}
	voters := func() bool {
		said := h.on("c1", "fsadmin", "journal", "quorum", "info", "-domain", "MASTER").stdout
		return strings.Contains(said, "Quorum size\t: 3") && !strings.Contains(said, "UNAVAILABLE")
	}
	h.processes["c1"].Signal(syscall.SIGTERM) // its mount is read-only
	h.processes["c1"].Wait(t)
	h.start("c1", "fuse", nil, defines(append(h.properties(), "goosefs.user.file.writetype.default=MUST_CACHE")), defines(h.own("c1")), "-o", "rw", h.mount)
	h.processes["c1"].Await(t, "mount is up")
	content := []byte(strings.Repeat("goose", 100_000))
	write := func(name string) {
		wait.Until(t, "writing "+name, func() bool { return os.WriteFile(filepath.Join(h.mount, name), content, 0o644) == nil })
	}
	wait.Until(t, "three masters have a vote", voters)
	write("before")
	if r := h.on("c1", "fsadmin", "journal", "recover", "--force"); r.code == 0 || !strings.Contains(r.stderr, "no recovery") {
		t.Fatalf("a healthy cluster: exit code %d\n%s%s", r.code, r.stdout, r.stderr)
	}
	wait.Until(t, "m2 leads, so it has all changes", func() bool {
		return h.on("c1", "fsadmin", "journal", "quorum", "elect", "-address", "m2:9202").code == 0
	})
	for _, host := range []string{"m1", "m3"} {
		h.processes[host].Signal(syscall.SIGKILL)
		h.processes[host].Wait(t)
	}
	wait.Until(t, "the command says what may be lost", func() bool {
		r := h.on("c1", "fsadmin", "journal", "recover")
		return r.code != 0 && strings.Contains(r.stdout, "m2:9202\tsurvives") && strings.Contains(r.stdout, "May be lost")
	})
	h.must("fsadmin", "journal", "recover", "--force")
	write("after")

	old := start("m1")
	old.Await(t, "this master is fenced")
	old.Signal(syscall.SIGKILL)
	old.Wait(t)
	for _, host := range []string{"m1", "m3"} {
		must(t, os.RemoveAll(filepath.Join(h.home, host)))
		start(host)
	}
	wait.Until(t, "three masters have a vote again", voters)
	for _, name := range []string{"before", "after"} {
		if got := h.must("fs", "cat", "/"+name); got != string(content) {
			t.Errorf("%s has %d bytes of %d", name, len(got), len(content))
		}
	}
	h.processes["c1"].Signal(syscall.SIGTERM)
	h.processes["c1"].Wait(t)
}
