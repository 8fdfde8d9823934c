package metastore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestRaiseFormat: the database and its images say what a reader must know, from the command on.
func TestRaiseFormat(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	if s.Format() != firstFormat || imageOf(t, s)[len(imageMagic)+3] != firstFormat {
		t.Errorf("a new store has format %d", s.Format())
	}
	s.Apply(1, [][]byte{RaiseFormat{Format: 3, Program: "1.2"}.Encode(), RaiseFormat{Format: 2}.Encode()})
	image := imageOf(t, s)
	if s.Format() != 3 || image[len(imageMagic)+3] != 3 {
		t.Errorf("the format is %d after it was raised to 3", s.Format())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	other := open(t, t.TempDir())
	if err := other.Restore(bytes.NewReader(image)); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Store{open(t, dir), other} {
		if s.Format() != 3 {
			t.Errorf("the format is %d when it is read again", s.Format())
		}
	}
}

// TestNewerFormat: what a newer program wrote is refused by its name, and stays as it is.
func TestNewerFormat(t *testing.T) {
	const program = "99.1"
	wantNewer := func(err error, what string) {
		t.Helper()
		if !errors.Is(err, syscall.EPROTONOSUPPORT) || !strings.Contains(err.Error(), what) {
			t.Errorf("the error is %v, not about %q", err, what)
		}
	}
	s := open(t, t.TempDir())
	log := [][]byte{CreateFile{Path: "/f"}.Encode(), RaiseFormat{Format: Format + 1, Program: program}.Encode()}
	before := s.Hash()
	for index := range uint64(2) {
		for _, result := range s.Apply(index+1, log) {
			err, _ := result.(error)
			wantNewer(err, "written by goosefs 99.1")
		}
	}
	<-s.Failed()
	wantNewer(s.Err(), "The journal")
	if s.Hash() != before || s.LastApplied() != 0 {
		t.Error("commands before the one that is not known were applied")
	}

	image := imageOf(t, open(t, t.TempDir()))
	image[len(imageMagic)+3] = Format + 1
	wantNewer(s.Restore(bytes.NewReader(image)), "The image")

	newer := open(t, t.TempDir())
	newer.options.Program = program
	newer.mu.state.format = Format + 1
	newer.Apply(1, nil)
	if err := newer.Close(); err != nil {
		t.Fatal(err)
	}
	wantNewer(CheckFormat(filepath.Dir(newer.path)), "written by goosefs 99.1")
	wantNewer(CheckImage(bytes.NewReader(image)), "The image")
	running, _ := os.ReadFile(s.path)
	if err := CheckFormat(filepath.Dir(s.path)); err != nil || peekState(bytes.NewReader(running)) == nil || peekState(bytes.NewReader(running[:5000])) != nil {
		t.Errorf("the state of an open database is not found, or that of a damaged one is: %v", err)
	}
	_, err := Open(filepath.Dir(newer.path), Options{})
	wantNewer(err, "written by goosefs 99.1")
}
