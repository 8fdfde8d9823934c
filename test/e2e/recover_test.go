package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Two of three masters die. The command recovers the third in its running process, the mount goes on, and the old members are fenced.
func TestRecover(t *testing.T) {
	t.Parallel()
	h := newHosts(t)
	const limit = 2 * time.Minute
	start := func(host string) *process {
		h.start(host, "master", nil, defines(h.properties()), defines(h.own(host)))
		return h.processes[host]
	}
	voters := func() bool {
		said := h.on("c1", "fsadmin", "journal", "quorum", "info", "-domain", "MASTER").stdout
		return strings.Contains(said, "Quorum size\t: 3") && !strings.Contains(said, "UNAVAILABLE")
	}
	h.processes["c1"].signal(syscall.SIGTERM) // its mount is read-only
	h.processes["c1"].code(limit)
	h.start("c1", "fuse", nil, defines(append(h.properties(), "goosefs.user.file.writetype.default=MUST_CACHE")), defines(h.own("c1")), "-o", "rw", h.mount)
	h.processes["c1"].await("mount is up", limit)
	content := []byte(strings.Repeat("goose", 100_000))
	write := func(name string) {
		eventually(t, limit, "writing "+name, func() bool { return os.WriteFile(filepath.Join(h.mount, name), content, 0o644) == nil })
	}
	eventually(t, limit, "three masters have a vote", voters)
	write("before")
	if r := h.on("c1", "fsadmin", "journal", "recover", "--force"); r.code == 0 || !strings.Contains(r.stderr, "no recovery") {
		t.Fatalf("a healthy cluster: exit code %d\n%s%s", r.code, r.stdout, r.stderr)
	}
	eventually(t, limit, "m2 leads, so it has all changes", func() bool {
		return h.on("c1", "fsadmin", "journal", "quorum", "elect", "-address", "m2:9202").code == 0
	})
	for _, host := range []string{"m1", "m3"} {
		h.processes[host].signal(syscall.SIGKILL)
		h.processes[host].code(limit)
	}
	eventually(t, limit, "the command says what may be lost", func() bool {
		r := h.on("c1", "fsadmin", "journal", "recover")
		return r.code != 0 && strings.Contains(r.stdout, "m2:9202\tsurvives") && strings.Contains(r.stdout, "May be lost")
	})
	h.must("fsadmin", "journal", "recover", "--force")
	write("after")

	old := start("m1")
	old.await("this master is fenced", limit)
	old.signal(syscall.SIGKILL)
	old.code(limit)
	for _, host := range []string{"m1", "m3"} {
		must(t, os.RemoveAll(filepath.Join(h.home, host)))
		start(host)
	}
	eventually(t, limit, "three masters have a vote again", voters)
	for _, name := range []string{"before", "after"} {
		if got := h.must("fs", "cat", "/"+name); got != string(content) {
			t.Errorf("%s has %d bytes of %d", name, len(got), len(content))
		}
	}
	h.processes["c1"].signal(syscall.SIGTERM)
	h.processes["c1"].code(limit)
}
