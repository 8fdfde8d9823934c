package baddisk

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/host/pagecache"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const large = 8<<20 + 123

// site is a cluster whose one worker caches on a disk.
type site struct {
	*rolestest.Cluster
	t    *testing.T
	disk disk
	fs   *client.FS // on the worker's host
}

func start(t *testing.T) site { return startWith(t, rolestest.Options{}) }

func startWith(t *testing.T, o rolestest.Options) site {
	need.Root(t)
	need.Mount(t)
	o.Masters, o.Workers = 1, 1
	c := rolestest.Start(t, o)
	c.StopWorker(0)
	d := mountDisk(t, filepath.Join(c.Dir(), rolestest.WorkerName(0)))
	c.StartWorker(0)
	t.Cleanup(func() { c.StopWorker(0) })
	c.WaitForWorkers(1)
	must(t, os.Mkdir(c.Root+"/bkt", 0o755))
	return site{c, t, d, c.ClientOn(0)}
}

func random(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

func (s site) cache(path string, size int) []byte {
	data := random(size)
	must(s.t, os.WriteFile(s.Root+path, data, 0o644))
	info, err := s.fs.Stat(s.t.Context(), path, client.StatOptions{Sync: true})
	must(s.t, err, s.fs.Load(s.t.Context(), info, nil))
	return data
}

func (s site) spoil(data []byte) string { return s.disk.spoil(s.t, data[len(data)*3/4:][:16]) }

func (s site) read(f *client.FS, path string) ([]byte, error) {
	x, err := f.Open(s.t.Context(), path)
	must(s.t, err)
	defer x.Close()
	got := make([]byte, x.Info().Length)
	_, err = x.ReadAt(s.t.Context(), got, 0)
	return got, err
}

func (s site) mount(o fuse.Options) string {
	dir := s.t.TempDir()
	m, err := fuse.Mount(s.t.Context(), fuse.FromClient(s.fs), dir, o)
	must(s.t, err)
	s.t.Cleanup(func() {
		must(s.t, m.Unmount(context.Background()))
		<-m.Ended()
	})
	return dir
}

func (s site) want(data []byte) func([]byte, error) {
	return func(got []byte, err error) {
		s.t.Helper()
		if err != nil || !bytes.Equal(got, data) {
			s.t.Fatalf("read %d bytes, want %d others: %v", len(got), len(data), err)
		}
	}
}

// wantDamage checks that doctor names the disk, and that the sector has cost one chunk.
func (s site) wantDamage() {
	wait.Until(s.t, "the disk is named, and one chunk is dropped", func() bool {
		h, err := s.fs.Health(s.t.Context(), false)
		workers, listErr := s.fs.Workers(s.t.Context())
		must(s.t, err, listErr)
		return slices.ContainsFunc(h.Faults, func(f *clusterpb.Fault) bool { return f.Kind == "damaged_disk" }) &&
			slices.ContainsFunc(workers, func(w client.Worker) bool { return w.Damaged == 1 })
	})
}

func (s site) readByProxy() ([]byte, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(s.t, err)
	p, err := proxy.Serve(l, proxy.Options{Client: s.ClientConfig(client.Config{Node: rolestest.WorkerName(0), Login: s.Login("")})})
	must(s.t, err)
	defer p.Close()
	key, err := s.fs.IssueAccessKey(s.t.Context(), "root")
	must(s.t, err)
	s3, err := minio.NewCore(l.Addr().String(), &minio.Options{Creds: credentials.NewStaticV4(key.ID, key.Secret, ""), Region: "us-east-1"})
	must(s.t, err)
	body, _, _, err := s3.GetObject(s.t.Context(), "bkt", "f", minio.GetObjectOptions{})
	must(s.t, err)
	defer body.Close()
	return io.ReadAll(body)
}

// readers read /bkt/f through each interface.
func readers() map[string]func(site) ([]byte, error) {
	return map[string]func(site) ([]byte, error){
		"local client": func(s site) ([]byte, error) { return s.read(s.fs, "/bkt/f") },
		"remote client": func(s site) ([]byte, error) {
			return s.read(s.ClientOn(0, func(c *client.Config) { c.NoShortCircuit = true }), "/bkt/f")
		},
		"direct_io": func(s site) ([]byte, error) { return os.ReadFile(s.mount(fuse.Options{DirectIO: true}) + "/bkt/f") },
		"mount":     func(s site) ([]byte, error) { return os.ReadFile(s.mount(fuse.Options{}) + "/bkt/f") },
		"proxy":     site.readByProxy,
	}
}

// The disk gives other bytes than it got, and no error. The source is read-only, so only the disk stands in the way of passthrough.
func TestRottenBytesAreFetchedAgain(t *testing.T) {
	for name, read := range readers() {
		for _, size := range []int{20_000, large} {
			t.Run(fmt.Sprint(name, " ", size), func(t *testing.T) {
				s := startWith(t, rolestest.Options{ReadOnly: true})
				data := s.cache("/bkt/f", size)
				s.disk.rot(t, data[size*3/4:][:16])
				s.want(data)(read(s))
				wait.Until(t, "the worker has found the damage", func() bool {
					workers, err := s.fs.Workers(t.Context())
					return err == nil && workers[0].Damaged == 1
				})
			})
		}
	}
}

func TestRottenOnlyCopyFails(t *testing.T) {
	s, data := start(t), random(large)
	w, err := s.fs.CreateFile(t.Context(), "/f", client.CreateOptions{Type: client.MustCache})
	must(t, err)
	_, err = w.Write(data)
	must(t, err, w.Close())
	s.disk.rot(t, data[large*3/4:][:16])
	if got, err := os.ReadFile(s.mount(fuse.Options{}) + "/f"); !errors.Is(err, syscall.EIO) || !bytes.HasPrefix(data, got) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
}

func TestReadsTakeAnotherWay(t *testing.T) {
	for name, read := range readers() {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			data := s.cache("/bkt/f", large)
			f, err := os.Open(s.spoil(data))
			must(t, err)
			defer f.Close()
			n, err := io.Copy(io.Discard, f) // leaves a failed page in the page cache
			if !errors.Is(err, syscall.EIO) || pagecache.Holds(f, n, 1) || !pagecache.Holds(f, 0, 1) {
				t.Fatalf("the cached file: %v after %d bytes; the next is held: %v", err, n, pagecache.Holds(f, n, 1))
			}
			s.want(data)(read(s))
			s.wantDamage()
		})
	}
}

func TestNextOpenRecoversFromPassthrough(t *testing.T) {
	for _, held := range []bool{false, true} {
		t.Run(fmt.Sprint("held open ", held), func(t *testing.T) {
			s := startWith(t, rolestest.Options{ReadOnly: true, TrustDisks: true})
			data := s.cache("/f", large)
			s.spoil(data)
			path := s.mount(fuse.Options{}) + "/f"
			f, err := os.Open(path)
			must(t, err)
			defer f.Close()
			if _, err := io.ReadAll(f); !errors.Is(err, syscall.EIO) {
				t.Fatalf("the first read: %v", err)
			}
			if !held {
				f.Close()
			}
			s.want(data)(os.ReadFile(path))
			s.wantDamage()
			s.disk.heal(t)
			s.spoil(data) // the repair has not lasted
			s.want(data)(os.ReadFile(s.mount(fuse.Options{}) + "/f"))
		})
	}
}

func TestPackLosesOneFile(t *testing.T) {
	s := start(t)
	var files [][]byte
	for i := range 60 {
		files = append(files, s.cache(fmt.Sprint("/", i), 20_000))
	}
	if _, err := os.ReadFile(s.spoil(files[40])); !errors.Is(err, syscall.EIO) { // its neighbors now share a failed folio
		t.Fatal(err)
	}
	for i, data := range files {
		s.want(data)(s.read(s.fs, fmt.Sprint("/", i)))
	}
	s.wantDamage()
}

func TestOnlyCopySurvives(t *testing.T) {
	s, data := start(t), random(large)
	w, err := s.fs.CreateFile(t.Context(), "/f", client.CreateOptions{Type: client.MustCache})
	must(t, err)
	_, err = w.Write(data)
	must(t, err, w.Close())
	s.spoil(data)
	if _, err := s.read(s.fs, "/f"); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	s.wantDamage()
	s.StopWorker(0)
	s.disk.heal(t)
	s.StartWorker(0)
	s.WaitForWorkers(1)
	s.want(data)(s.read(s.Client(), "/f"))
}
