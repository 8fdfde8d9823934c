package speed

import (
	"os"
	"path/filepath"
	"testing"

	"goosefs/roles/bench"
)

// TestFrozen is the part of `make bench-long` about small files in a frozen tree, beside those in the usual mount.
func TestFrozen(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	if os.Geteuid() != 0 {
		t.Skip("only root can mount a frozen tree")
	}
	files, duration := "10000", "1s"
	if s.quick {
		files, duration = "500", "100ms"
	}
	source := publicDir(t)
	command(t, s.program, "bench", "files", "--lay", filepath.Join(source, "bench"), "--size", "16MiB", "--files", files)
	c := startCluster(t, s.program, source)
	c.worker(t, "worker", "host")
	for _, args := range [][]string{{"fs", "freeze", "/", "all"}, {"fs", "load", "/.frozen/all/data", "/bench"}} {
		command(t, s.program, append(args, c.shared...)...)
	}
	measure := func(args ...string) *bench.FilesReport {
		dir, _ := c.mount(t, "host", args...)
		return s.compare(t, dir, source, "--only", "files", "--duration", duration, s.dropCaches())
	}
	frozen, usual := measure("--frozen", "all"), measure()
	s.reached(t, "10,000 files of 100 KiB, frozen, warm", parts(frozen, "files", "warm"))
	s.reached(t, "10,000 files of 100 KiB, frozen, all caches dropped", parts(frozen, "files", "cold"))
	s.reached(t, "10,000 files of 100 KiB, usual mount, all caches dropped", parts(usual, "files", "cold"))
}
