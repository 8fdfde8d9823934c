package mount

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sync/errgroup"
)

// The kernel answers EIO if a file that it reads directly is also open for writing, and a direct read knows nothing of changes.
func TestLargeFileIsReadAndWritten(t *testing.T) {
	need.Root(t) // for passthrough
	c := rolestest.Start(t, rolestest.Options{TrustDisks: true, Masters: 1, Workers: 1, Quota: 512 << 20})
	dir, m := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1})
	data := randomBytes(1, 2<<20)
	const races = 20
	for i := range races {
		write(t, c, fmt.Sprint("both-", i), data)
	}
	write(t, c, "cut", data)
	cached := func(t *testing.T, name string) *os.File {
		readOnce(t, dir+"/"+name, data)
		return direct(t, m, dir+"/"+name)
	}
	t.Run("synced", func(t *testing.T) {
		w, err := os.Create(dir + "/log")
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		_, err = w.Write(data)
		if err := errors.Join(err, w.Sync()); err != nil {
			t.Fatal(err)
		}
		r := open(t, dir+"/log")
		if _, err := w.WriteString("more"); err != nil {
			t.Fatal(err)
		}
		same(t, "while it is written", r, append(data, "more"...))
	})
	t.Run("truncated by its path", func(t *testing.T) {
		cached(t, "cut")
		if err := errors.Join(os.Truncate(dir+"/cut", 0), os.Truncate(dir+"/cut", int64(len(data)))); err != nil {
			t.Fatal(err)
		}
		readOnce(t, dir+"/cut", make([]byte, len(data)))
	})
	t.Run("opened both ways at once", func(t *testing.T) {
		for i := range races {
			name := fmt.Sprint("both-", i)
			cached(t, name).Close()
			var both errgroup.Group
			for _, flags := range []int{os.O_RDONLY, os.O_WRONLY} {
				both.Go(func() error {
					f, err := os.OpenFile(dir+"/"+name, flags, 0)
					t.Cleanup(func() { f.Close() })
					return err
				})
			}
			if err := both.Wait(); err != nil {
				t.Error(err)
			}
		}
	})
}

// A removed file keeps its bytes for a reader when its writer closes it.
func TestRemovedFileOutlivesItsWriter(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 64 << 20})
	dir, m := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, DirectIO: true})
	w, err := os.Create(dir + "/f")
	if err != nil {
		t.Fatal(err)
	}
	r := open(t, dir+"/f")
	_, err = w.WriteString("kept")
	if err := errors.Join(err, os.Remove(dir+"/f"), w.Close()); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the writer is released", func() bool { return m.Stats().Open == 1 })
	same(t, "the removed file", r, []byte("kept"))
}
