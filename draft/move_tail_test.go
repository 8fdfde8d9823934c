package draft

import (
	"errors"
	"syscall"
	"testing"

	"goosefs/client"
)

// A record that the disk has damaged is not moved. The file ends with its last version.
func TestDamagedRecordIsNotMoved(t *testing.T) {
	f := New(nil, Options{Dir: t.TempDir()}).Open(client.Info{ID: 1, Number: 1, Length: 5})
	if _, err := f.Append([]byte("record"), 0); err != nil {
		t.Fatal(err)
	}
	defer f.data.Close()
	if _, err := f.data.WriteAt([]byte("X"), 6); err != nil {
		t.Fatal(err)
	}
	f.Observe(client.Info{ID: 2, Number: 1, Revision: 1, Length: 7, Gone: true})
	if err := f.CatchUp(t.Context()); !errors.Is(err, syscall.EIO) || f.Info().Length != 7 || f.Cuts() == 0 {
		t.Errorf("the file has %d bytes after %d cuts; %v", f.Info().Length, f.Cuts(), err)
	}
}
