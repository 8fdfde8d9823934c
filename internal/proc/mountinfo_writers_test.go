package proc

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestWritesTo(t *testing.T) {
	for info, want := range map[string]bool{
		"pos:\t0\nflags:\t0100001\nmnt_id:\t9\nino:\t77\n":  true,
		"pos:\t0\nflags:\t02100002\nmnt_id:\t9\nino:\t77\n": true,
		"pos:\t0\nflags:\t0100000\nmnt_id:\t9\nino:\t77\n":  false,
		"pos:\t0\nflags:\t0100001\nmnt_id:\t9\nino:\t777\n": false,
		"pos:\t0\nflags:\t0100001\nmnt_id:\t9\n":            true,
		"":                                                  false,
	} {
		if mount, got := writesTo(info, 77); got != want || got && mount != "9" {
			t.Errorf("%q: %v", info, got)
		}
	}
}

func TestMayBeWritten(t *testing.T) {
	f, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil || !MayBeWritten(fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)), st.Ino) {
		t.Errorf("an open file is not found: %v", err)
	}
	const mounts = "9 1 0:50 / /a rw - fuse goosefs rw\n10 1 0:51 / /b rw - fuse goosefs rw\n"
	if !mayBeOf(mounts, "9", "0:50") || mayBeOf(mounts, "10", "0:50") || !mayBeOf(mounts, "11", "0:50") {
		t.Error("only a mount of another device is to be ruled out")
	}
	if !Sees(uint32(os.Getpid())) || Sees(0) {
		t.Error("this process is not seen, or one outside of its namespace is")
	}
}
