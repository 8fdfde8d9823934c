package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestNames is the part of `make bench-long` about a directory with many names.
func TestNames(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	names, rounds := 100_000, 7
	if s.quick {
		names, rounds = 10_000, 3
	}
	source := publicDir(t)
	must(t, os.MkdirAll(filepath.Join(source, "bench", "names"), 0o755))
	must(t, os.WriteFile(filepath.Join(source, "bench", "large"), []byte("x"), 0o644))
	for i := range names {
		must(t, os.WriteFile(filepath.Join(source, "bench", "names", fmt.Sprintf("part-%08d", i)), nil, 0o644))
	}
	c := startCluster(t, s.program, source)
	c.worker(t, "worker", "host")
	dir, _ := c.mount(t, "host")
	list := func(root string) float64 {
		if os.Geteuid() == 0 && !s.quick {
			unix.Sync()
			must(t, os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0))
		}
		began := time.Now()
		f, err := os.Open(filepath.Join(root, "bench", "names"))
		must(t, err)
		defer f.Close()
		got, err := f.Readdirnames(-1)
		must(t, err)
		if len(got) != names {
			t.Errorf("%d names of %d", len(got), names)
		}
		return float64(names) / time.Since(began).Seconds()
	}
	list(dir) // the masters learn of them
	var ratios []float64
	for range rounds {
		native := list(source)
		ratios = append(ratios, list(dir)/native)
	}
	s.reached(t, "names of a directory of 100,000, all caches dropped", spread(ratios...))
}
