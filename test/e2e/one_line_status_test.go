package e2e_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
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

// The only copies of pending files are damaged. They are parked at once, and both remedies that are offered work.
func TestOneLineNamesDamagedPendingFiles(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	o.hold()
	const mark = "the only copy"
	data := append(make([]byte, 1<<20), mark...)
	must(t, errors.Join(os.WriteFile(o.path("a", "file"), data, 0o644), os.WriteFile(o.path("a", "new"), data, 0o644)))
	dir, pid := o.server()
	must(t, syscall.Kill(pid, syscall.SIGKILL))
	wait.Until(t, "the mount is dead", func() bool { return syscall.Statfs(o.path("a"), new(syscall.Statfs_t)) == syscall.ENOTCONN })
	o.drop()
	run(t, o.command("umount", "a"))
	blocks, err := filepath.Glob(filepath.Join(dir, "worker-0/cache/blocks/*/*"))
	must(t, err)
	for _, block := range blocks {
		if held, _ := os.ReadFile(block); bytes.Contains(held, []byte(mark)) {
			must(t, os.WriteFile(block, bytes.ReplaceAll(held, []byte(mark), bytes.ToUpper([]byte(mark))), 0o600))
		}
	}

	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	wait.Until(t, "both are parked", func() bool { return strings.Contains(run(t, o.command("status", "a")).stdout, "2 parked") })
	for _, args := range [][]string{{"status", "a"}, {"fs", "resolve", "a"}} {
		says := run(t, o.command(args...)).stdout
		if !strings.Contains(says, "damaged") || !strings.Contains(says, "--keep store") || strings.Contains(says, "--keep goosefs") || strings.Contains(says, "fs cp") {
			t.Errorf("goosefs %s:\n%s", args, says)
		}
	}
	o.expect(o.command("fs", "resolve", "--keep", "store", "a/file"), 0, "Dropped 1")
	must(t, os.WriteFile(o.path("a", "new"), data, 0o644))
	o.expect(o.command("fs", "flush", "a"), 0, "are stored")
	if got, err := o.store.Get(t.Context(), o.bucket, "p/new"); !bytes.Equal(got, data) || !o.shows("a/file", "old") {
		t.Errorf("the bucket has %d bytes of the file that was written again (%v), or the dropped one is not the old one", len(got), err)
	}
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
