package write

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// ourPage is the file of one page, once a mapping has changed its first byte.
func ourPage() []byte { return append([]byte("A"), bytes.Repeat([]byte("."), os.Getpagesize()-1)...) }

// mapOnePage opens a file of dots as for a mapping. The demand announces another host's write of the second byte.
func mapOnePage(t *testing.T, c *rolestest.Cluster, files *draft.Files) (f *draft.File, dots []byte, d client.Demand) {
	dots = bytes.Repeat([]byte("."), os.Getpagesize())
	put(t, c.Client(), "/f", dots, client.CreateOptions{})
	f = files.Open(stat(t, c.Client(), "/f"))
	f.MayBeMapped(true)
	return f, dots, client.Demand{File: f.Number(), Writes: []client.Span{{From: 1, To: 2}}}
}

// The version of a written page cannot be read when another host is about to write to it.
func TestSharedPageCannotBeCompared(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	fs, dir := c.Client(), t.TempDir()
	files := draft.New(fs, draft.Options{})
	succeeds(t, files.Resume(dir, nil))
	f, want, d := mapOnePage(t, c, files)
	succeeds(t, f.WriteInside(ourPage(), 0))
	c.Isolate(rolestest.WorkerName(0))
	if _, pages := files.SharePages(d); f.Separate(t.Context(), pages) == nil {
		t.Fatal("compared without a worker")
	}
	c.Join(rolestest.WorkerName(0))
	c.WaitForWorkers(1)
	otherHost(t, c, "/f", writingAt("B", 1))

	next := draft.New(fs, draft.Options{})
	succeeds(t, next.Resume(dir, map[int64]bool{f.Number(): true}))
	f = next.Number(f.Number())
	wants(t, f.Sync(t.Context(), "/f"), syscall.EIO, "could not be compared")
	wants(t, f.Publish(t.Context(), "/f"), syscall.EIO, "could not be compared")
	want[1] = 'B'
	same(t, fs, "/f", want)

	f.Close()
	f = next.Open(stat(t, fs, "/f"))
	defer f.Close()
	succeeds(t, writingAt("C", 2)(f), f.Publish(t.Context(), "/f"))
}

// The kernel has a shared page of which there is no copy, and writes it back when the file has another version.
func TestSharedPageWithoutACopy(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"cached", "read"} {
		t.Run(how, func(t *testing.T) {
			c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
			fs, dir := c.Client(), filepath.Join(t.TempDir(), "missing")
			files := draft.New(fs, draft.Options{Dir: dir})
			f, want, d := mapOnePage(t, c, files)
			defer f.Close()
			if _, pages := files.SharePages(d); how == "read" {
				f.Gave(want, 0, len(want))
			} else if f.CopyPages(t.Context(), pages) == nil {
				t.Fatal("copied without a folder")
			}
			succeeds(t, os.Mkdir(dir, 0o700))
			otherHost(t, c, "/f", writingAt("B", 1))
			f.Observe(stat(t, fs, "/f"))
			if err := f.WriteInside(ourPage(), 0); !errors.Is(err, syscall.EIO) {
				t.Errorf("the write-back of the old page: %v", err)
			}

			want[1] = 'B'
			f.Gave(want, 0, len(want))
			want[0] = 'A'
			succeeds(t, f.WriteInside(want, 0), f.Publish(t.Context(), "/f"))
			same(t, fs, "/f", want)
		})
	}
}

// otherHost opens a file, changes it and closes it.
func otherHost(t *testing.T, c *rolestest.Cluster, path string, change func(*draft.File) error) {
	t.Helper()
	fs := c.Client()
	f := draft.New(fs, draft.Options{Dir: t.TempDir()}).Open(stat(t, fs, path))
	defer f.Close()
	succeeds(t, change(f), f.Publish(t.Context(), path))
}

func writingAt(text string, off int64) func(*draft.File) error {
	return func(f *draft.File) error { _, err := f.WriteAt([]byte(text), off); return err }
}
