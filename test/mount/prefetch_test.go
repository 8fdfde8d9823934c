package mount

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// store counts the requests for bytes that the workers make to a folder. before is called first with each name, and may fail it.
type store struct {
	before func(ctx context.Context, name string) error
	gets   atomic.Int64
}

type storeUFS struct {
	ufs.UFS
	*store
}

func (s storeUFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	if s.gets.Add(1); s.before != nil {
		if err := s.before(ctx, name); err != nil {
			return nil, err
		}
	}
	return s.UFS.Open(ctx, name, v, off, n)
}

const imageSize = 20 << 10

func imageName(i int) string { return fmt.Sprintf("c%02d/%04d.jpg", i/50, i) }

func image(i int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%04d", i), imageSize/4) }

// startImages starts a cluster over so many small files in folders of 50.
func startImages(t *testing.T, s *store, o rolestest.Options, files int) *rolestest.Cluster {
	o.Masters, o.OpenUFS = 1, func(uri string, options map[string]string) (ufs.UFS, string, error) {
		u, kind, err := scheme.Open(uri, options)
		return storeUFS{u, s}, kind, err
	}
	c := rolestest.Start(t, o)
	for i := range files {
		if err := os.MkdirAll(filepath.Join(c.Root, filepath.Dir(imageName(i))), 0o755); err != nil {
			t.Fatal(err)
		}
		write(t, c, imageName(i), image(i))
	}
	return c
}

// readImages reads files with four threads.
func readImages(t *testing.T, dir string, order []int) {
	var threads sync.WaitGroup
	defer threads.Wait()
	for first := range 4 {
		threads.Go(func() {
			for i := first; i < len(order); i += 4 {
				if got, err := os.ReadFile(filepath.Join(dir, imageName(order[i]))); err != nil || !bytes.Equal(got, image(order[i])) {
					t.Errorf("%s: %d bytes, %v", imageName(order[i]), len(got), err)
				}
			}
		})
	}
}

// Whoever reads a part of a tree in no order has the rest fetched, each file once.
func TestTreeIsPrefetched(t *testing.T) {
	const files = 400
	for name, c := range map[string]struct{ writable, listed bool }{"read-only, listed": {false, true}, "writable, not listed": {true, false}} {
		t.Run(name, func(t *testing.T) {
			s := &store{}
			cluster := startImages(t, s, rolestest.Options{Workers: 2, Quota: 1 << 30}, files)
			dir, m := showAs(t, cluster.ClientOn(0), fuse.Options{Prefetch: true, Writable: c.writable, UID: -1, GID: -1})
			if c.listed {
				err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
					_, err := os.Lstat(path)
					return err
				})
				if err != nil || s.gets.Load() > 0 {
					t.Fatalf("listing: %d files were fetched, %v", s.gets.Load(), err)
				}
			}
			order := rand.New(rand.NewPCG(1, 2)).Perm(files)
			readImages(t, dir, order[:files/20])
			if got := s.gets.Load(); got > files/4 {
				t.Errorf("%d files were fetched for %d", got, files/20)
			}
			readImages(t, dir, order[files/20:files/2])
			wait.Until(t, "all files are fetched", func() bool { return s.gets.Load() >= files })
			readImages(t, dir, order[files/2:])
			if got, stats := s.gets.Load(), m.Stats(); got != files || stats.Used < files/2 {
				t.Errorf("%d requests for %d files, of which %d were prefetched", got, files, stats.Used)
			}
		})
	}
}

func TestPrefetchOfATreeLargerThanTheCache(t *testing.T) {
	const files = 600
	s := &store{}
	c := startImages(t, s, rolestest.Options{Workers: 1, Quota: files * imageSize / 3}, files)
	dir, _ := showAs(t, c.Client(), fuse.Options{Prefetch: true})
	readImages(t, dir, rand.New(rand.NewPCG(3, 4)).Perm(files))
	if got := s.gets.Load(); got > files*5/4 {
		t.Errorf("%d requests for %d files", got, files)
	}
}

// imageIDs are those of the first files, and the worker that is to fetch them.
func imageIDs(t *testing.T, f *client.FS, files int) (worker int64, ids []int64) {
	for i := range files {
		info := stat(t, f, "/"+imageName(i))
		worker, _ = f.PrefetchWorker(info)
		ids = append(ids, info.ID)
	}
	return worker, ids
}

// While the source answers no request of a prefetch, a reader gets a file that is in the same batch.
func TestReadsGoBeforePrefetch(t *testing.T) {
	const files, atOnce = 140, 16 // the least of a window
	goOn := make(chan struct{})
	s := &store{before: func(ctx context.Context, name string) error {
		if name != imageName(files-1) {
			select {
			case <-goOn:
			case <-ctx.Done():
			}
		}
		return nil
	}}
	c := startImages(t, s, rolestest.Options{Workers: 1}, files)
	f := c.Client()
	dir, _ := show(t, f)
	worker, ids := imageIDs(t, f, files)
	done := make(chan error, 1)
	go func() { done <- f.Prefetch(t.Context(), worker, ids) }()
	wait.Until(t, "many files are fetched at once", func() bool { return s.gets.Load() >= atOnce })
	readImages(t, dir, []int{files - 1})
	if got := s.gets.Load(); got >= files {
		t.Errorf("%d requests: the file was not behind others", got)
	}
	close(goOn)
	if err := <-done; err != nil || s.gets.Load() != files {
		t.Errorf("%d requests for %d files: %v", s.gets.Load(), files, err)
	}
	c.StopMaster(0)
	if err := f.Prefetch(t.Context(), worker, ids); err != nil || s.gets.Load() != files {
		t.Errorf("for cached files, %d more requests: %v", s.gets.Load()-files, err)
	}
}

func TestPrefetchInTrouble(t *testing.T) {
	const files = 150
	s := &store{before: func(_ context.Context, name string) error {
		if name == imageName(1) || name >= imageName(50) {
			return &fs.PathError{Op: "open", Path: name, Err: syscall.EACCES}
		}
		return nil
	}}
	c := startImages(t, s, rolestest.Options{Workers: 1}, files)
	f, ctx := c.Client(), t.Context()
	worker, ids := imageIDs(t, f, files)
	for i := 2; i < 10; i++ {
		write(t, c, imageName(i), []byte("changed"))
	}
	if err := f.Prefetch(ctx, worker, append(ids[:50:50], 0, -1, 1<<60)); err != nil {
		t.Errorf("files that are refused, changed or unknown are not skipped: %v", err)
	}
	wait.Until(t, "the others are cached", func() bool { return stat(t, f, "/"+imageName(49)).Percent == 100 })
	if err := f.Prefetch(ctx, worker, ids[50:]); err == nil {
		t.Error("no error from a source that refuses all")
	}
	if err := f.Prefetch(ctx, worker+1, ids); errnoOf(err) != syscall.EHOSTDOWN {
		t.Errorf("of a worker that is not there: %v", err)
	}
	if _, err := f.FindSources(ctx, make([]int64, 1000)); errnoOf(err) != syscall.EINVAL {
		t.Errorf("too many files: %v", err)
	}
}

// A reader of footers has little more fetched than those, also from files that could be packed.
func TestFootersAreFetchedAlone(t *testing.T) {
	const files, footer = 24, 64 << 10
	for _, size := range []int64{900 << 10, 3 << 20} {
		c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 256 << 20})
		data := randomBytes(7, int(size))
		for i := range files {
			write(t, c, fmt.Sprint("part-", i), data)
		}
		f := c.Client()
		dir, m := showAs(t, f, fuse.Options{Prefetch: true})
		for i := range files {
			file, got := open(t, fmt.Sprint(dir, "/part-", i)), make([]byte, footer)
			if _, err := file.ReadAt(got, size-footer); err != nil || !bytes.Equal(got, data[size-footer:]) {
				t.Fatalf("file %d: %v", i, err)
			}
			file.Close()
			wait.Until(t, "the mount knows that the file is closed", func() bool { return m.Stats().Open == 0 })
		}
		if got := c.Workers[0].Used(); got > size+files*(256<<10) {
			t.Errorf("%d bytes are cached for the footers of %d files of %d", got, files, size)
		}
	}
}
