package write

import (
	"errors"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// written writes bytes under a reserved id.
func written(t *testing.T, f *client.FS, data []byte) client.Info {
	t.Helper()
	info, err := f.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w := f.Fill(t.Context(), info, client.MustCache)
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	if err := w.Finish(); err != nil {
		t.Fatal(err)
	}
	info.Length = int64(len(data))
	return info
}

// A file that is published is there whole, in the place of what was there, and gets into the under file system over the version before.
func TestPublish(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 3, Workers: 2, BlockSize: blockSize})
	f := c.Client()
	one, two, three := randomBytes(1, 2*blockSize+5), randomBytes(2, 77), randomBytes(3, blockSize)
	publish := func(p client.Publication) (client.Info, error) { return f.Publish(t.Context(), p) }
	first, err := publish(client.Publication{Path: "/f", Written: written(t, f, one), Default: client.CacheThrough, Mode: 0o640})
	if err != nil || first.Mode != 0o640 || first.Length != int64(len(one)) {
		t.Fatalf("%+v, %v", first, err)
	}
	inFolder(t, c, "/f", one) // when it was published
	same(t, f, "/f", one)
	if _, err := publish(client.Publication{Path: "/f", Written: written(t, f, two)}); !errors.Is(err, syscall.EEXIST) {
		t.Errorf("over nothing: %v", err)
	}
	// A mount asks this if it was killed before it heard that the file was published.
	if _, err := publish(client.Publication{Path: "/f", Written: client.Info{ID: first.ID}}); !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("an id that is used: %v", err)
	}
	second, err := publish(client.Publication{Path: "/f", Written: written(t, f, two), Over: client.OverAnyFile, Default: client.AsyncThrough})
	if err != nil || second.Mode != 0o640 || second.ID == first.ID {
		t.Fatalf("%+v, %v", second, err)
	}
	same(t, c.Client(), "/f", two)
	wait.Until(t, "it is persisted", func() bool { return stat(t, f, "/f").Persistence == "PERSISTED" })
	inFolder(t, c, "/f", two)
	if _, err := publish(client.Publication{Path: "/f", Written: written(t, f, three), Over: client.OverThisFile, Replaces: first.ID}); !errors.Is(err, syscall.ESTALE) {
		t.Errorf("over a file that is gone: %v", err)
	}
	if _, err := publish(client.Publication{Path: "/f", Written: written(t, f, three), Over: client.OverThisFile, Replaces: second.ID}); err != nil {
		t.Error(err)
	}
	same(t, c.Client(), "/f", three)
	inFolder(t, c, "/f", two) // by its write type it is only cached
	if err := f.Remove(t.Context(), "/f", client.RemoveOptions{}); err != nil {
		t.Error(err)
	}
	if there := folder(t, c); len(there) > 0 {
		t.Errorf("in the under file system: %v", there)
	}
	if _, err := publish(client.Publication{Path: "/empty", Default: client.CacheThrough}); err != nil {
		t.Error(err)
	}
	inFolder(t, c, "/empty", nil)
}

// A rename replaces what is there, in the namespace and in the under file system, whichever of the two files is in it.
func TestReplace(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	f := c.Client()
	for i, kinds := range [][2]client.WriteType{
		{client.CacheThrough, client.CacheThrough}, {client.MustCache, client.CacheThrough}, {client.CacheThrough, client.MustCache}, {client.AsyncThrough, client.CacheThrough},
	} {
		from, to := randomBytes(uint64(i), int64(100+i)), randomBytes(uint64(i+10), 200)
		put(t, f, "/from", from, client.CreateOptions{Type: kinds[0]})
		put(t, f, "/to", to, client.CreateOptions{Type: kinds[1]})
		if err := f.Rename(t.Context(), "/from", "/to"); !errors.Is(err, syscall.EEXIST) {
			t.Errorf("%v: a rename over a file: %v", kinds, err)
		}
		if err := f.Replace(t.Context(), "/from", "/to"); err != nil {
			t.Fatalf("%v: %v", kinds, err)
		}
		same(t, c.Client(), "/to", from)
		if _, err := f.Stat(t.Context(), "/from", client.StatOptions{Sync: true}); !errors.Is(err, syscall.ENOENT) {
			t.Errorf("%v: what was renamed is there still: %v", kinds, err)
		}
		if kinds[0] != client.MustCache {
			wait.Until(t, "it is persisted", func() bool { return stat(t, f, "/to").Persistence == "PERSISTED" })
			inFolder(t, c, "/to", from)
		}
		if _, err := f.Stat(t.Context(), "/to", client.StatOptions{Sync: true}); err != nil {
			t.Errorf("%v: %v", kinds, err)
		}
		same(t, c.Client(), "/to", from)
		if err := f.Remove(t.Context(), "/to", client.RemoveOptions{}); err != nil {
			t.Fatal(err)
		}
		if there := folder(t, c); len(there) > 0 {
			t.Errorf("%v: in the under file system: %v", kinds, there)
		}
	}
}
