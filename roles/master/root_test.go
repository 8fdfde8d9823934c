package master_test

import (
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// Without an under file system, / needs no folder of any host: every leader lists it, and the cache keeps what was written for it.
func TestRootWithoutUnderFileSystem(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{NoRoot: true, Workers: 1})
	f := c.Client()
	write := func(path string, o client.CreateOptions) error {
		w, err := f.CreateFile(t.Context(), path, o)
		if err != nil {
			return err
		}
		if _, err := w.Write([]byte("result")); err != nil {
			return err
		}
		return w.Close()
	}
	must(t, write("/result", client.CreateOptions{Type: client.MustCache}))
	must(t, write("/dir/result", client.CreateOptions{Default: client.MustCache, Recursive: true}))
	want(t, f.Persist(t.Context(), "/result"), syscall.EINVAL, "distributedMv")
	must(t, f.Mount(t.Context(), "/data", t.TempDir(), client.MountOptions{}))
	must(t, write("/data/result", client.CreateOptions{Default: client.CacheThrough}))
	if i := stat(t, f, "/data/result"); i.Persistence != "PERSISTED" {
		t.Errorf("a file in a mount is %s", i.Persistence)
	}

	c.StopMaster(c.Leader())
	for _, path := range []string{"/result", "/dir/result"} {
		if i := stat(t, f, path); i.Persistence != "NOT_PERSISTED" || i.Length != 6 {
			t.Errorf("%s is %s with %d bytes", path, i.Persistence, i.Length)
		}
	}
	wantNames(t, f, "/", false, "data", "dir", "result")
}

// A root that is configured later is mounted while / is empty; what is in / by then stays.
func TestRootConfiguredLater(t *testing.T) {
	for _, written := range []bool{false, true} {
		c := rolestest.Start(t, rolestest.Options{NoRoot: true, Masters: 1, Workers: 1})
		f := c.Client()
		if written {
			must(t, f.Mkdir(t.Context(), "/result", client.MkdirOptions{}))
		}
		c.StopMaster(0)
		c.Root = t.TempDir()
		c.StartMaster(0)
		if i := stat(t, f, "/"); i.MountPoint == written {
			t.Errorf("with entries in /: %v; / is a mount: %v", written, i.MountPoint)
		}
		if written {
			stat(t, f, "/result")
		}
	}
}
