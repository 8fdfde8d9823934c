package draft

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"goosefs/internal/client"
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

// A record stays where it is while the journal cannot be written, and moves when it can.
func TestRecordWaitsForTheJournal(t *testing.T) {
	dir, files := t.TempDir(), New(nil, Options{})
	if err := files.Resume(dir, nil); err != nil {
		t.Fatal(err)
	}
	defer files.journal.close()
	f := files.Open(client.Info{ID: 1, Number: 1, Length: 5})
	if _, err := f.Append([]byte("record"), 0); err != nil {
		t.Fatal(err)
	}
	defer f.data.Close()
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	f.Observe(client.Info{ID: 2, Number: 1, Revision: 1, Length: 7, Gone: true})
	for _, step := range []struct {
		journal  *os.File
		err      error
		recordAt int64
	}{{full, syscall.ENOSPC, 5}, {files.journal.file, nil, 7}} {
		files.journal.file = step.journal
		if err := f.CatchUp(t.Context()); !errors.Is(err, step.err) || f.Info().Length != step.recordAt+6 {
			t.Fatalf("the file has %d bytes; %v, want %v", f.Info().Length, err, step.err)
		}
		got := make([]byte, 6)
		if _, err := f.ReadAt(t.Context(), got, step.recordAt); err != nil || string(got) != "record" {
			t.Fatalf("at %d it has %q; %v", step.recordAt, got, err)
		}
	}
}
