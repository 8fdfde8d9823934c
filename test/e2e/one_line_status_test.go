package e2e_test

import (
	"os"
	"syscall"
	"testing"

	"goosefs/test/wait"
)

func TestOneLineStatus(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	o.expect(o.mounting("a", "-o", "rw,refresh=never"), 0, "is mounted")
	if !o.shows("a/file", "old") {
		t.Fatal("the mount does not show the bucket")
	}
	o.expect(o.command("status", "a"), 0, o.source)

	o.put("file", []byte("theirs"))
	must(t, os.WriteFile(o.path("a", "file"), []byte("ours"), 0o644))
	o.expect(o.command("fs", "flush", "a"), 1, "are parked")
	o.expect(o.command("status", "a/file"), 1, "goosefs fs resolve --keep goosefs "+o.path("a"))
	o.expect(o.command("fs", "flush", "a"), 1, "goosefs fs resolve "+o.path("a")+"/")
	o.expect(o.command("fs", "resolve", "--keep", "goosefs", "a/file"), 0, "put /file")
	o.expect(o.command("fs", "flush", "a"), 0, "are stored")
	o.expect(o.command("status", "--json", "a"), 0, `"parked":0`)

	_, pid := o.server()
	must(t, syscall.Kill(pid, syscall.SIGKILL))
	wait.Until(t, "the mount is dead", func() bool { return syscall.Statfs(o.path("a"), new(syscall.Statfs_t)) == syscall.ENOTCONN })
	o.expect(o.command("status", "--json", "a"), 1, `"state":"dead"`)
}

func TestOneLineLoadsAList(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	o.put("second", []byte("listed"))
	o.put("third", []byte("not listed"))
	o.expect(o.mounting("a"), 0, "is mounted")
	must(t, os.WriteFile(o.path("list"), []byte("file\n"+o.path("a", "second")+"\n"), 0o644))
	o.expect(o.command("fs", "distributedLoad", "--index", "--root", "a", "list"), 0, "2 files, 9B loaded")
	o.expect(o.command("fs", "free", "a"), 255, "free -f "+o.path("a"))
}
