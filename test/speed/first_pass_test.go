package speed

import (
	"testing"

	"golang.org/x/sys/unix"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// A first pass in order leaves its bytes only in the worker's pages, if passthrough will read those. A program that maps the file keeps its own.
func TestFirstPassKeepsOneCopy(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	file := span{1, 96 * miB}
	b := startDistantBucket(t, newPattern(), map[string]span{"read/f": file, "mapped/f": file}) // apart, so that neither bypasses the pages
	b.export(t)
	dir, cache := mountPoint(t)
	serve(t, mountedAt(dir), program.Path(t, ""), "mount", "--foreground", "--cache", cache, "--size", "1G", "-Dgoosefs.fuse.umount.timeout=1s", "s3://"+datasetBucket+"/", dir)
	for _, name := range []string{"read", "mapped"} {
		must(t, (&patternFile{span: file, pattern: b.pattern}).openAs(dir+"/"+name+"/f", name == "mapped", func(f *patternFile) {
			for at := int64(0); at < f.size; at += miB {
				if f.read(at, miB, false); at == 8*miB { // the next bytes are then in the worker's file, however busy the machine is
					command(t, program.Path(t, ""), "fs", "load", dir+"/"+name+"/f")
				}
			}
			dropped := func() bool { // pages that the kernel reclaims by itself count as evicted
				var stat unix.Cachestat_t
				if err := unix.Cachestat(uint(f.file.Fd()), &unix.CachestatRange{Len: 8 * miB}, &stat, 0); err != nil {
					t.Skip("this kernel has no cachestat, nor passthrough")
				}
				return stat.Cache+stat.Evicted == 0
			}
			if name == "read" {
				wait.Until(t, "the first pages to be dropped", dropped)
			} else if dropped() {
				t.Error("a mapped file has lost its pages")
			}
			stream(miB, 0)(f)
		}))
	}
	if b.asked.Load() != 2*file.size {
		t.Errorf("%d bytes were fetched", b.asked.Load())
	}
}
