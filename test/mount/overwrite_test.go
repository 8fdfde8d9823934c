package mount

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"goosefs/client"
	"goosefs/fuse"
	"goosefs/roles/rolestest"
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
	if testing.Short() {
		t.Skip("it waits twice for a worker")
	}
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
	eventually(t, "the file is released", func() bool { return m.Stats().Open == 0 })
	c.StartWorker(0)
	eventually(t, "the mount shows the version before", func() bool {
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

// Another host takes the name of an open file, and a program here looks for it. What was written is not dropped in silence.
func TestOpenFileLosesItsName(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, other, ctx := writable(t, c), c.Client(), t.Context()
	for name, test := range map[string]struct {
		change func(at string) error
		closes syscall.Errno
	}{
		"/renamed":  {change: func(at string) error { return other.Rename(ctx, at, "/new") }},
		"/removed":  {change: func(at string) error { return other.Remove(ctx, at, client.RemoveOptions{}) }},
		"/replaced": {func(at string) error { return errors.Join(other.Touch(ctx, "/next"), other.Replace(ctx, "/next", at)) }, syscall.ESTALE},
	} {
		f, err := os.OpenFile(dir+name, os.O_CREATE|os.O_WRONLY, 0o644)
		if err == nil {
			_, err = f.WriteString("written")
		}
		if err = errors.Join(err, test.change(name)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the mount knows that it is "+name, func() bool {
			now, err := os.Stat(dir + name)
			return err != nil || now.Size() == 0
		})
		if err := f.Close(); errnoOf(err) != test.closes {
			t.Errorf("%s: close says %v", name, err)
		}
	}
	readOnce(t, dir+"/new", []byte("written"))
}
