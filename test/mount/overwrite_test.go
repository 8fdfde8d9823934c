package mount

import (
	"errors"
	"os"
	"testing"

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
