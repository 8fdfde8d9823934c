package proc

import (
	"os"
	"os/exec"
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
