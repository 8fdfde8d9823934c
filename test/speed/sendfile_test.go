package speed

import (
	"os"
	"strings"
	"testing"

	"goosefs/blockcache"
	"goosefs/test/need"
	"goosefs/test/program"
)

// A worker does not read what it sends by sendfile. The mount finds the damage, and only that chunk is fetched again.
func TestDamageOnTheWayBySendfile(t *testing.T) {
	need.Mount(t)
	file := span{1, 48 * miB}
	b := startDistantBucket(t, newPattern(), map[string]span{"file": file})
	exportBucket(t, b.url)
	dir, cache := mountPoint(t)
	serve(t, mountedAt(dir), program.Path(t, ""), "mount", "--foreground", "--cache", cache, "--size", "1G", "-Dgoosefs.user.short.circuit.enabled=false",
		"-Dgoosefs.fuse.umount.timeout=1s", "s3://"+datasetBucket+"/", dir)
	command(t, program.Path(t, ""), "fs", "load", dir+"/file")
	cached, err := os.OpenFile(strings.TrimSpace(string(command(t, "find", cache, "-ignore_readdir_race", "-size", "48M"))), os.O_WRONLY, 0)
	must(t, err)
	defer cached.Close()
	_, err = cached.WriteAt([]byte("damage"), 45*miB+7)
	must(t, err)

	must(t, (&patternFile{span: file, pattern: b.pattern}).openAs(dir+"/file", false, stream(miB, 0)))
	if again := b.asked.Load() - file.size; again < blockcache.ChunkSize || again > miB {
		t.Errorf("%d bytes were fetched again", again)
	}
}
