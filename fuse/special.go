package fuse

import (
	"fmt"
	"strings"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Pipes, sockets and devices are names by which programs of one host find each other, or the kernel: they have no bytes. The masters know
// them as symbolic links to what says which they are.
const specialTarget = client.SpecialTarget

// special is such a file.
type special struct {
	kind   uint32 // type, as in a mode
	device uint32
}

func (s special) target() string {
	switch s.kind {
	case syscall.S_IFIFO:
		return specialTarget + "pipe"
	case syscall.S_IFSOCK:
		return specialTarget + "socket"
	}
	kind := "char"
	if s.kind == syscall.S_IFBLK {
		kind = "block"
	}
	return fmt.Sprintf("%s%s/%d/%d", specialTarget, kind, unix.Major(uint64(s.device)), unix.Minor(uint64(s.device)))
}

// specialOf is what a link stands for; ok is false if it is a link.
func specialOf(target string) (s special, ok bool) {
	what, ok := strings.CutPrefix(target, specialTarget)
	if !ok {
		return special{}, false
	}
	kind, numbers, device := strings.Cut(what, "/")
	switch kind {
	case "pipe":
		s.kind = syscall.S_IFIFO
	case "socket":
		s.kind = syscall.S_IFSOCK
	case "char":
		s.kind = syscall.S_IFCHR
	case "block":
		s.kind = syscall.S_IFBLK
	default:
		return special{}, false
	}
	if device {
		var major, minor uint32
		if n, _ := fmt.Sscanf(numbers, "%d/%d", &major, &minor); n != 2 {
			return special{}, false
		}
		s.device = uint32(unix.Mkdev(major, minor))
	}
	return s, true
}

func (s *fileSystem) makeSpecial(cancel <-chan struct{}, in *gofuse.MknodIn, name string, out *gofuse.EntryOut) syscall.Errno {
	dir, errno := s.changeable(in.NodeId, name, in.Pid)
	if errno != 0 {
		return errno
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	what := special{in.Mode & syscall.S_IFMT, in.Rdev}
	return dir.makeLink(ctx, "mknod", &in.InHeader, name, what.target(), in.Mode&modeBits, out)
}
