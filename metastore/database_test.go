package metastore

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Pages of the database that were read leave this process's memory, and can be read again as they were.
func TestTrimMapping(t *testing.T) {
	s := open(t, t.TempDir())
	var cmds [][]byte
	for i := range 20_000 {
		cmds = append(cmds, CreateFile{Header: Header{Time: 1}, Path: fmt.Sprintf("/d/file-%05d", i), Recursive: true}.Encode())
	}
	s.Apply(1, cmds)
	if err := s.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if err := s.Check(); err != nil { // reads all of it
		t.Fatal(err)
	}
	before := residentFile()
	if trimMapping(s.bolt, before+1<<30) {
		t.Error("trimmed below the limit")
	}
	if !trimMapping(s.bolt, 0) {
		t.Fatal("not trimmed")
	}
	if after := residentFile(); after > before-(1<<20) {
		t.Errorf("%d bytes of files were resident, now %d", before, after)
	}
	if err := errors.Join(s.Check(), s.Err()); err != nil {
		t.Errorf("afterwards: %v", err)
	}
	s.trim() // under the limit it does nothing
}

// A restored database is trimmed as others are: its file has another name than it was opened under.
func TestTrimRestored(t *testing.T) {
	s, other := open(t, t.TempDir()), open(t, t.TempDir())
	s.Apply(1, [][]byte{CreateFile{Path: "/f"}.Encode()})
	if err := other.Restore(strings.NewReader(string(imageOf(t, s)))); err != nil {
		t.Fatal(err)
	}
	if !trimMapping(other.bolt, 0) {
		t.Error("not trimmed")
	}
}

// A process that may have little address space (ulimit -v) opens its store all the same.
func TestLittleAddressSpace(t *testing.T) {
	for limit, want := range map[uint64]int{unix.RLIM_INFINITY: mapBytes, 8 << 30: 2 << 30, 0: 0} {
		if got := mapSize(limit); got != want {
			t.Errorf("of %d bytes %d are mapped, not %d", limit, got, want)
		}
	}
	dir := t.TempDir()
	var was unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &was); err != nil {
		t.Fatal(err)
	}
	little := unix.Rlimit{Cur: min(was.Cur, addressesUsed(t)+1<<30), Max: was.Max}
	if err := unix.Setrlimit(unix.RLIMIT_AS, &little); err != nil {
		t.Fatal(err)
	}
	s, err := Open(dir, Options{})
	if err := unix.Setrlimit(unix.RLIMIT_AS, &was); err != nil {
		t.Fatal(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.Apply(1, [][]byte{CreateFile{Path: "/f"}.Encode()})
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// addressesUsed is how much address space this process has.
func addressesUsed(t *testing.T) uint64 {
	t.Helper()
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Fatal(err)
	}
	var pages uint64
	if _, err := fmt.Sscan(string(b), &pages); err != nil {
		t.Fatal(err)
	}
	return pages * uint64(os.Getpagesize())
}
