package speed

import (
	"fmt"
	"path/filepath"
	"testing"
)

// TestCached is the part of `make bench` about random reads and names of files that a mount has cached. It compares each mount with the
// folder behind it.
func TestCached(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	const runs = 3
	mib, files, duration := 256, 3000, "250ms"
	if s.quick {
		mib, files, duration = 16, 100, "20ms"
	}
	source := publicDir(t)
	command(t, s.program, "bench", "files", "--lay", filepath.Join(source, "bench"), "--size", fmt.Sprint(mib, "MiB"), "--files", fmt.Sprint(files))
	url := nginx(t, source)
	rates := table{{""}}
	for _, m := range s.mounts(source) {
		t.Run(m.name, func(t *testing.T) {
			dir := m.mount(t, url)
			readTwice(t, dir)
			cacheAll(t, dir)
			rates.addReport(m.name, s.compare(t, dir, source, "--only", "random,stat,readdir",
				"--runs", fmt.Sprint(runs), "--duration", duration, s.dropCaches()))
		})
	}
	if len(rates) > 1 {
		s.report(t, "cached", captioned(fmt.Sprintf("medians of %d runs; a file of %d MiB, and %s files of 100 KiB", runs, mib, whole(float64(files)))+onRedis, rates))
	}
}
