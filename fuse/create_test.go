package fuse

import (
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpecialFiles(t *testing.T) {
	for _, want := range []special{{syscall.S_IFIFO, 0}, {syscall.S_IFSOCK, 0}, {syscall.S_IFCHR, uint32(unix.Mkdev(1, 3))}, {syscall.S_IFBLK, uint32(unix.Mkdev(259, 70_000))}} {
		if got, ok := specialOf(want.target()); !ok || got != want {
			t.Errorf("%q means %+v, %v, want %+v", want.target(), got, ok, want)
		}
	}
	for _, link := range []string{"pipe", "goosefs:special", specialTarget, specialTarget + "door", specialTarget + "char/1"} {
		if got, ok := specialOf(link); ok {
			t.Errorf("%q means %+v, and is a link", link, got)
		}
	}
}
