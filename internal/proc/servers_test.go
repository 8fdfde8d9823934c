package proc

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/test/program"

	"golang.org/x/sys/unix"
)

func sharedMemory(t *testing.T, format byte, dev string) *os.File {
	t.Helper()
	fd, err := unix.MemfdCreate(MountMemoryName, unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	memory := os.NewFile(uintptr(fd), "kept")
	t.Cleanup(func() { memory.Close() })
	for at, data := range map[int64][]byte{0: {format}, DeviceOffset: []byte(dev)} {
		if _, err := memory.WriteAt(data, at); err != nil {
			t.Fatal(err)
		}
	}
	return memory
}

func TestMayBelongTo(t *testing.T) {
	if !mayBelongTo(os.Getpid(), "0:7") {
		t.Error("a goosefs without shared memory is ruled out")
	}
	if !mayBelongTo(-1, "0:7") {
		t.Error("a process that cannot be examined is ruled out")
	}
	this, other := sharedMemory(t, MountMemoryFormat, "0:7"), sharedMemory(t, MountMemoryFormat, "0:8")
	for name, c := range map[string]struct {
		files []*os.File
		want  bool
	}{
		"another file system": {nil, false},
		"another mount":       {[]*os.File{other}, false},
		"this mount":          {[]*os.File{this}, true},
		"both":                {[]*os.File{other, this}, true},
		"no record":           {[]*os.File{sharedMemory(t, MountMemoryFormat, "")}, true},
		"a later format":      {[]*os.File{sharedMemory(t, MountMemoryFormat+1, "0:8")}, true},
	} {
		cmd := exec.Command("sleep", "3600")
		cmd.ExtraFiles = c.files
		p := program.Start(t, name, cmd)
		if got := mayBelongTo(p.Pid(), "0:7"); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
		p.Kill()
	}
}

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
