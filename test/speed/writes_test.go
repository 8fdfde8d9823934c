package speed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"goosefs/test/s3test"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// writer is a mount that files are written to.
type writer struct {
	name string
	dir  string
	busy func() bool // it is still sending files to the store
	sync bool        // files are synced before they are closed
}

// settle waits for what a mount has left to do, which is not to disturb the next one.
func (w *writer) settle() {
	for w.busy() {
		time.Sleep(50 * time.Millisecond)
	}
	unix.Sync()
}

const storedRow = "the same until the bucket has them, files/s"

// perSecond is how often do runs in a second, when so many goroutines share n calls.
func perSecond(t *testing.T, n, goroutines int, do func(i int) error) float64 {
	var all errgroup.Group
	began := time.Now()
	for first := range goroutines {
		all.Go(func() (err error) {
			for i := first; i < n && err == nil; i += goroutines {
				err = do(i)
			}
			return err
		})
	}
	must(t, all.Wait())
	return float64(n) / time.Since(began).Seconds()
}

// smallRound measures small files in a new directory, and changes of their names once the store has them.
func (w *writer) smallRound(t *testing.T, dir string, files int, data []byte, rates *samples) {
	must(t, os.Mkdir(dir, 0o755))
	name := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
	measure := func(row string, n, goroutines int, do func(i int) error) {
		rates.add(row, w.name, perSecond(t, n, goroutines, do))
	}
	began := time.Now()
	measure("files of 10 KiB, files/s", files, 1, func(i int) error { return w.writeFile(name(i), data, 1) })
	w.settle()
	if !w.sync {
		rates.add(storedRow, w.name, float64(files)/time.Since(began).Seconds())
	}
	measure("files of 10 KiB by 8 writers, files/s", files, 8, func(i int) error { return w.writeFile(name(files+i), data, 1) })
	w.settle()
	measure("rename, per second", files/5, 1, func(i int) error { return unix.Rename(name(i), name(i)+".moved") })
	measure("unlink, per second", files/5, 1, func(i int) error { return unix.Unlink(name(i) + ".moved") })
	measure("mkdir, per second", files/5, 1, func(i int) error { return os.Mkdir(name(i), 0o755) })
	w.settle()
}

// bucketSource are the arguments of fs mount for a bucket of a server, which is reached at a URL.
func bucketSource(g *s3test.Gateway, url, bucket string) []string {
	return []string{"--option", "fs.s3a.endpoint=" + url, "--option", "aws.accessKeyId=" + g.Key, "--option", "aws.secretKey=" + g.Secret, "/data", "s3://" + bucket}
}

// TestWrites is the part of `make bench` about the rates of writing, to an S3 server on this host.
func TestWrites(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	mib, files, rounds := 256, 300, 3
	if s.quick {
		mib, files, rounds = 16, 20, 1
	}
	g := s3test.Start(t, false)
	url := "http://" + g.Endpoint
	storage := func() []string {
		return []string{"--storage", "s3", "--bucket", url + "/" + g.Bucket(t), "--access-key", g.Key, "--secret-key", g.Secret}
	}
	scratch := publicDir(t)
	all := []*writer{
		writableGoosefs(t, s.program, bucketSource(g, url, g.Bucket(t))),
		writableJuicefs(t, "JuiceFS", storage()),
		writableJuicefs(t, juicefsWriteBack, storage()),
		{name: localDisk, dir: scratch, sync: true, busy: func() bool { return false }},
	}
	data := make([]byte, 1<<20)
	for i := range data {
		data[i] = byte(i * i >> 7)
	}
	var rates samples
	for round := range rounds {
		for _, w := range all {
			warmMemory(t, scratch, int64(mib)<<20)
			began := time.Now()
			name := filepath.Join(w.dir, fmt.Sprint("large-", round))
			must(t, w.writeFile(name, data, mib))
			rates.add("large file, MB/s", w.name, float64(mib<<20)/1e6/time.Since(began).Seconds())
			must(t, os.Remove(name))
			w.settle()
		}
		for _, w := range all {
			w.smallRound(t, filepath.Join(w.dir, fmt.Sprint("small-", round)), files, data[:10<<10], &rates)
		}
	}
	medians := rates.medians()
	medians.set(storedRow, localDisk, "no bucket")
	s.report(t, "writes", captioned(fmt.Sprintf("%s; a file of %d MiB, and %d small files%s", mediansOf(rounds), mib, files, onRedis), medians))
}

func (w *writer) writeFile(name string, piece []byte, pieces int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	for range pieces {
		if _, err := f.Write(piece); err != nil {
			f.Close()
			return err
		}
	}
	if w.sync {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// writableGoosefs is a mount of a cluster of one master and one worker.
func writableGoosefs(t *testing.T, program string, source []string) *writer {
	home := publicDir(t)
	dir := filepath.Join(home, "mnt")
	must(t, os.Mkdir(dir, 0o755))
	must(t, os.Mkdir(filepath.Join(home, "source"), 0o755))
	master := freePort(t)
	properties := []string{
		"-Dgoosefs.master.hostname=127.0.0.1", "-Dgoosefs.worker.hostname=127.0.0.1", "-Dgoosefs.master.rpc.port=" + master,
		"-Dgoosefs.master.embedded.journal.port=" + freePort(t), "-Dgoosefs.worker.rpc.port=" + freePort(t),
	}
	reach := "-Dgoosefs.master.rpc.addresses=127.0.0.1:" + master
	serve(t, func() bool { return try(program, "fs", "ls", "/", reach) == nil }, program,
		append(append([]string{"local", "--dir", filepath.Join(home, "cluster")}, properties...), filepath.Join(home, "source"))...)
	command(t, program, append([]string{"fs", "mount", reach}, source...)...)
	serve(t, mountedAt(dir), program, "fuse", reach, "-Dgoosefs.work.dir="+home, "-o", "rw", dir, "/data")
	return &writer{name: "goosefs", dir: dir, busy: func() bool {
		command(t, program, "fs", "flush", "/data", reach)
		return false
	}}
}

// writableJuicefs is the mount of a column: "JuiceFS", whose Redis syncs each change, or [juicefsWriteBack].
func writableJuicefs(t *testing.T, name string, storage []string, options ...string) *writer {
	program, sync := installed(t, juicefsProgram), "always"
	if name == juicefsWriteBack {
		sync, options = "everysec", append(options, "--writeback")
	}
	names, _ := redis(t, sync)
	home := publicDir(t)
	dir := filepath.Join(home, "mnt")
	must(t, os.Mkdir(dir, 0o755))
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	command(t, program, append(append([]string{"format"}, storage...), names, "speed")...)
	serve(t, mountedAt(dir), program, append(append([]string{"mount", "--no-usage-report", "--cache-dir", filepath.Join(home, "cache")}, options...), names, dir)...)
	return &writer{name: name, dir: dir, busy: func() bool {
		staged, _ := filepath.Glob(filepath.Join(home, "cache", "*", "rawstaging", "chunks", "*", "*", "*"))
		return len(staged) > 0
	}}
}

// mountedAt says whether another file system is at a folder than above it.
func mountedAt(dir string) func() bool {
	return func() bool {
		var here, above unix.Stat_t
		return unix.Stat(dir, &here) == nil && unix.Stat(filepath.Dir(dir), &above) == nil && here.Dev != above.Dev
	}
}
