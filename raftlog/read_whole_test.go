package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestReadWhole(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "segment")
	for _, want := range []string{"", "x", strings.Repeat("journal", 10_000)} {
		if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		err := readWhole(path, func(_ *os.File, got []byte) error {
			if string(got) != want {
				t.Errorf("read %d bytes, want %d", len(got), len(want))
			}
			return syscall.EBADMSG
		})
		if err != syscall.EBADMSG {
			t.Errorf("%d bytes: %v", len(want), err)
		}
	}
	if err := readWhole(dir, func(*os.File, []byte) error { return nil }); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("a folder: %v", err)
	}
}
