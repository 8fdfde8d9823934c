package speed

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/s3test"
)

// TestFullDisk measures what many cached small files cost in memory, and in the start of their worker. The bucket
// only lists, so each read that succeeds is a hit.
func TestFullDisk(t *testing.T) {
	s := said(t)
	if s.program == "" || s.objects == 0 {
		t.Skip("only with -program: see go doc")
	}
	bucket := s3test.List(t, images{s3test.Generated{Count: s.objects, Key: func(i int) string { return fmt.Sprintf("%05d/%08d.jpg", i/1000, i) }}})
	d := &fullDisk{t: t, port: port(t), pages: port(t)}
	d.cluster = startCluster(t, s.program, publicDir(t), "-Dgoosefs.web.profile.enabled=true", "-Dgoosefs.user.file.metadata.sync.interval=-1",
		"-Dgoosefs.master.mount.table.root.readonly=false")
	d.run("fs", "mount", "--readonly", "--option", "goosefs.underfs.s3.endpoint="+bucket.URL, "--option", "aws.accessKeyId=a", "--option", "aws.secretKey=b", "/b", "s3://bucket")
	d.run("fs", "loadMetadata", "-R", "/b")
	d.start(s.program, time.Minute)
	worker := liveHeap(t, d.pages)
	d.stop(syscall.SIGTERM)
	d.fill(s.objects)
	d.run("fsadmin", "journal", "checkpoint")
	master := liveHeap(t, d.web)

	var slowest time.Duration
	for _, after := range []string{"a stop", "kill -9", "kill -9", "kill -9"} {
		took, serves := d.start(s.program, 10*time.Minute)
		if slowest = max(slowest, took); !serves {
			t.Fatal("the worker does not serve")
		}
		served{pids: d.pids}.settle(t)
		n := float64(s.objects)
		t.Logf("%s files, after %s: first hit in %.2f s; live heap for each file: worker %.1f bytes, master %.1f", whole(n), after, took.Seconds(),
			(liveHeap(t, d.pages)-worker)/n, (liveHeap(t, d.web)-master)/n)
		d.stop(syscall.SIGKILL)
	}
	if s.earlier != "" {
		took, serves := d.start(s.earlier, 12*slowest)
		t.Logf("%s after %.1f s: serves: %t", s.earlier, took.Seconds(), serves)
	}
}

// images have 10 GB together, or 100 KiB each if that is less.
type images struct{ s3test.Generated }

func (g images) At(i int) s3test.Object {
	o := g.Generated.At(i)
	o.Size = min(100*kiB, 10e9/int64(g.Count))
	return o
}

// fullDisk is a cluster whose one worker is started and stopped at will.
type fullDisk struct {
	*cluster
	t           *testing.T
	port, pages string // of the worker
	process     *exec.Cmd
	last        client.Info // the file that was cached last
}

const fullDiskQuota = 1 << 40

func (d *fullDisk) tier() string       { return filepath.Join(d.home, "tier") }
func (d *fullDisk) run(args ...string) { command(d.t, d.program, append(args, d.shared...)...) }

func (d *fullDisk) connect() *client.FS {
	fs, err := client.New(client.Config{Masters: []string{d.master}, Network: wire.TCP{}, Login: auth.Self()})
	must(d.t, err)
	return fs
}

func contentOf(file client.Info) []byte {
	return bytes.Repeat([]byte(file.Name), int(file.Length)/len(file.Name)+1)[:file.Length]
}

// fill puts all files into the cache of the stopped worker, which is many times faster than fetching them.
func (d *fullDisk) fill(files int) {
	cache, err := blockcache.Open(blockcache.Options{Pack: true, Tiers: []blockcache.Tier{{Alias: "HDD", Dirs: []blockcache.Dir{{Path: d.tier(), Quota: fullDiskQuota}}}}})
	must(d.t, err)
	fs := d.connect()
	defer fs.Close()
	for dir := range (files + 999) / 1000 {
		for d.last, err = range fs.List(d.t.Context(), fmt.Sprintf("/b/%05d", dir), client.StatOptions{}) {
			if err != nil || !put(cache, d.last) {
				d.t.Fatalf("cannot cache %s: %v", d.last.Path, err)
			}
		}
	}
	if evicted := cache.Stats().EvictedBlocks; evicted > 0 {
		d.t.Fatalf("the disk lacks room for %d files", evicted)
	}
	must(d.t, cache.Close())
}

func put(cache *blockcache.Cache, file client.Info) (kept bool) {
	f, err := cache.Acquire(blockcache.FileInfo{ID: file.ID, Length: file.Length, BlockSize: file.BlockSize})
	if err == nil {
		defer f.Release()
		kept, _ = f.Put(0, contentOf(file))
	}
	return kept
}

// start runs a worker with the kernel's caches dropped, until the master has its report and a client has read the last file.
func (d *fullDisk) start(program string, limit time.Duration) (took time.Duration, serves bool) {
	const level = "-Dgoosefs.worker.tieredstore.level0."
	(&training{dropCaches: true}).forget(d.t)
	command(d.t, program, "version") // loads the program
	process := exec.CommandContext(d.t.Context(), program, append([]string{"worker", "-Dgoosefs.work.dir=" + filepath.Join(d.home, "worker"),
		"-Dgoosefs.worker.hostname=127.0.0.1", "-Dgoosefs.worker.rpc.port=" + d.port, "-Dgoosefs.worker.web.port=" + d.pages,
		level + "alias=HDD", level + "dirs.path=" + d.tier(), fmt.Sprint(level, "dirs.quota=", fullDiskQuota)}, d.shared...)...)
	ctx, cancel := context.WithTimeout(d.t.Context(), limit)
	defer cancel()
	began := time.Now()
	must(d.t, process.Start())
	d.t.Cleanup(func() { process.Wait() })
	for d.process = process; ctx.Err() == nil && !serves; {
		time.Sleep(10 * time.Millisecond)
		serves = strings.HasPrefix(page(d.pages, "/readyz"), "ok") && (d.last.ID == 0 || d.hits(ctx))
	}
	return time.Since(began), serves
}

func (d *fullDisk) hits(ctx context.Context) bool {
	fs := d.connect()
	defer fs.Close()
	f, err := fs.Open(ctx, d.last.Path)
	if err != nil {
		return false
	}
	defer f.Close()
	got := make([]byte, d.last.Length)
	_, err = f.ReadAt(ctx, got, 0)
	return err == nil && f.Info().Percent == 100 && bytes.Equal(got, contentOf(d.last))
}

func (d *fullDisk) stop(signal syscall.Signal) {
	must(d.t, d.process.Process.Signal(signal))
	d.process.Wait()
}

// page is empty if nothing answers.
func page(port, path string) string {
	answer, err := (&http.Client{Timeout: 10 * time.Second}).Get("http://127.0.0.1:" + port + path)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return string(text)
}

func liveHeap(t *testing.T, port string) (size float64) {
	page(port, "/debug/pprof/heap?gc=1") // pools take two collections
	_, figure, _ := strings.Cut(page(port, "/debug/pprof/heap?gc=1&debug=1"), "# HeapAlloc = ")
	_, err := fmt.Sscan(figure, &size)
	must(t, err)
	return size
}
