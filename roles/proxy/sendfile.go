package proxy

import (
	"errors"
	"io"
	"os"
	"syscall"
	"unsafe"

	"goosefs/internal/client"

	"golang.org/x/sys/unix"
)

func (s *socket) sendFile(b client.Borrowed) (int64, error) {
	raw, err := s.Conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, err
	}
	from := sender{file: b.File.Fd(), at: b.Offset, end: b.Offset + b.Length}
	return s.patiently(func(int64) (int64, error) {
		began := from.at
		var failed error
		err := raw.Write(func(to uintptr) (over bool) {
			for from.at < from.end && failed == nil {
				switch n, err := from.send(to); {
				case err == unix.EAGAIN:
					return false
				case err == unix.EINTR:
				case err != nil:
					failed = os.NewSyscallError("sendfile", err)
				case n == 0:
					failed = io.ErrUnexpectedEOF
				}
			}
			return true
		})
		return from.at - began, errors.Join(err, failed)
	})
}

// sendStep bounds one call of sendfile.
const sendStep = 4 << 20

// sender sends a span of a file, step by step.
type sender struct {
	file    uintptr
	at, end int64
	stepEnd int64
	warm    bool // the step is in the page cache
}

// send calls sendfile once. A call that will not wait for the disk bypasses the Go scheduler. That would take it for blocked, hand its
// processor to another thread, and then poll every 20 µs, which costs a third more processor time.
func (s *sender) send(socket uintptr) (int, error) {
	if s.at >= s.stepEnd {
		s.stepEnd = min(s.at+sendStep, s.end)
		s.warm = inMemory(s.file, s.at, s.stepEnd-s.at)
	}
	if !s.warm {
		return unix.Sendfile(int(socket), int(s.file), &s.at, int(s.stepEnd-s.at))
	}
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDFILE, socket, s.file, uintptr(unsafe.Pointer(&s.at)), uintptr(s.stepEnd-s.at), 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// inMemory says whether the page cache has all of a span. Before Linux 6.5 it says no.
func inMemory(file uintptr, offset, length int64) bool {
	span, stat := unix.CachestatRange{Off: uint64(offset), Len: uint64(length)}, unix.Cachestat_t{}
	_, _, errno := unix.RawSyscall6(unix.SYS_CACHESTAT, file, uintptr(unsafe.Pointer(&span)), uintptr(unsafe.Pointer(&stat)), 0, 0, 0)
	page := int64(os.Getpagesize())
	return errno == 0 && int64(stat.Cache) > (offset+length-1)/page-offset/page
}
