package fuse

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMayBelongTo(t *testing.T) {
	ended := exec.Command("true")
	if err := ended.Run(); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		thread, process int
		want            bool
	}{
		"a thread of the process":         {unix.Gettid(), os.Getpid(), true},
		"a thread of another process":     {unix.Gettid(), os.Getppid(), false},
		"a thread that has ended":         {ended.Process.Pid, os.Getpid(), true},
		"both in another PID namespace":   {0, 0, true},
		"only the process in another one": {unix.Gettid(), 0, false},
	} {
		if got := mayBelongTo(uint32(c.thread), uint32(c.process)); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
