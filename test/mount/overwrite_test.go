package mount

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// A file that is written anew stays what it was for others until it is closed: a checkpoint is not lost with the host that replaces it.
func TestOverwrittenFileStaysUntilClose(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, c, "f", []byte("the version before"))
	dir, other := writable(t, c), c.Client()
	for _, next := range []string{"new", ""} {
		before := stat(t, other, "/f").ID
		f, err := os.Create(dir + "/f")
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteString(next)
		readOnce(t, dir+"/f", []byte(next))
		if now := stat(t, other, "/f"); now.ID != before {
			t.Errorf("others see a version of %d bytes before close", now.Length)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if now := stat(t, other, "/f"); now.Length != int64(len(next)) {
			t.Errorf("others see %d bytes after close, want %d", now.Length, len(next))
		}
	}
}

// A write that fails at close leaves the version before, also in the kernel's pages.
func TestFailedOverwriteLeavesNoPages(t *testing.T) {
	need.Long(t, "waits for timeouts")
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	old, next := randomBytes(1, 300_000), randomBytes(2, 300_000)
	write(t, c, "f", old)
	impatient := c.ClientOn(0, func(cfg *client.Config) { cfg.ReadRetryFor, cfg.NoShortCircuit = 100*time.Millisecond, true })
	dir, m := showAs(t, impatient, fuse.Options{Writable: true, UID: -1, GID: -1})
	stat(t, impatient, "/f")
	c.StopWorker(0)
	if err := os.WriteFile(dir+"/f", next, 0o644); err == nil {
		t.Fatal("a file is written without a worker")
	}
	wait.Until(t, "the file is released", func() bool { return m.Stats().Open == 0 })
	c.StartWorker(0)
	wait.Until(t, "the mount shows the version before", func() bool {
		got, err := os.ReadFile(dir + "/f")
		if err == nil && !bytes.Equal(got, old) {
			t.Fatalf("the mount shows %d bytes of neither version, or of the lost one", len(got))
		}
		return err == nil
	})
}

// The mode of an open file is changed and changed back: only what changes nothing is kept from the masters.
func TestModeOfAnOpenFile(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	f, err := os.OpenFile(writable(t, c)+"/f", os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, mode := range []os.FileMode{0o600, 0o755, 0o600} {
		if err := f.Chmod(mode); err != nil || stat(t, c.Client(), "/f").Mode != uint32(mode) {
			t.Errorf("the masters do not know mode %o; %v", mode, err)
		}
	}
}

// Another program replaces the object of a file that is being changed here. What was written is not dropped in silence.
func TestOpenFileIsReplacedInTheStore(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, c, "f", []byte("the first version"))
	dir := writable(t, c)
	f, err := os.OpenFile(dir+"/f", os.O_WRONLY, 0)
	check(t, err)
	_, err = f.WriteString("written")
	write(t, c, "f", []byte("another"))
	_, synced := c.Client().Stat(t.Context(), "/f", client.StatOptions{Sync: true})
	check(t, err, synced)
	if err := f.Close(); errnoOf(err) != syscall.ESTALE {
		t.Errorf("close says %v", err)
	}
	readOnce(t, dir+"/f", []byte("another"))
}

// Another host takes the name of a file that is being written. It is as on one host: the writer goes on with the file, whatever its name is.
func TestOpenFileLosesItsName(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, other, ctx := writable(t, c), c.Client(), t.Context()
	for name, change := range map[string]func(at string) error{
		"/renamed":  func(at string) error { return other.Rename(ctx, at, "/new") },
		"/removed":  func(at string) error { return other.Remove(ctx, at, client.RemoveOptions{}) },
		"/replaced": func(at string) error { return errors.Join(other.Touch(ctx, "/next"), other.Replace(ctx, "/next", at)) },
	} {
		f, err := os.OpenFile(dir+name, os.O_CREATE|os.O_RDWR, 0o644)
		check(t, err)
		_, err = f.WriteString("written")
		check(t, err, change(name))
		if now, err := os.Stat(dir + name); err == nil && now.Size() != 0 {
			t.Errorf("the file is still at %s", name)
		}
		check(t, f.Sync())
		same(t, name, f, []byte("written"))
		check(t, f.Close())
	}
	readOnce(t, dir+"/new", []byte("written"))
	readOnce(t, dir+"/replaced", nil)
}
