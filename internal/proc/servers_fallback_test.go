package proc

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestFallbacks(t *testing.T) {
	proc, earlier, installed := t.TempDir(), t.TempDir(), t.TempDir()
	for pid, p := range map[string]struct{ name, line, program string }{
		"self": {"goosefs", "goosefs fsadmin doctor", installed},
		"1":    {"exe", "goosefs serve-mount -o rw -- /failed /", earlier},
		"2":    {"exe", "goosefs serve-mount -- /of-another-user /", "unreadable"},
		"3":    {"goosefs", "goosefs serve-mount -- /not-yet-upgraded /", earlier},
		"4":    {"exe", "goosefs serve-mount -- /same-program /", installed},
		"5":    {"exe", "goosefs fuse -- /holder /", earlier},
	} {
		dir := filepath.Join(proc, pid)
		if err := errors.Join(os.MkdirAll(dir+"/task/9", 0o755), os.Symlink(p.program, dir+"/exe"),
			os.WriteFile(dir+"/comm", []byte("goosefs\n"), 0o644), os.WriteFile(dir+"/task/9/comm", []byte(p.name+"\n"), 0o644),
			os.WriteFile(dir+"/cmdline", []byte(strings.ReplaceAll(p.line+" ", " ", "\x00")), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := fallbacksIn(proc), []Fallback{{1, "/failed"}, {2, "/of-another-user"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
