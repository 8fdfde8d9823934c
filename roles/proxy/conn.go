package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"
	"unsafe"

	"goosefs/internal/client"

	"golang.org/x/sys/unix"
)

// leastProgress is how many bytes a client must send or take within [Options.Timeout].
const leastProgress = 16 << 10

type listener struct {
	net.Listener
	timeout time.Duration
	tls     *tls.Config // nil: there is no TLS
}

func newListener(l net.Listener, o Options) listener {
	wrapped := listener{Listener: l, timeout: o.Timeout}
	if o.Certificate != nil {
		wrapped.tls = &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"},
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return o.Certificate(), nil },
		}
	}
	return wrapped
}

func (l listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s := &socket{Conn: raw, timeout: l.timeout}
	return &conn{socket: s, stream: s, undecided: l.tls}, nil
}

type connKey struct{}

// conn is a connection of a client, with TLS if its first byte says so.
type conn struct {
	*socket
	stream    io.ReadWriter // the socket, or TLS on it
	undecided *tls.Config   // until the first read, if there may be TLS

	// See [conn.coalesce].
	coalescing bool
	held       []byte
}

// handshakeRecord is the first byte of a client with TLS.
const handshakeRecord = 22

func (c *conn) Read(p []byte) (int, error) {
	if config := c.undecided; config != nil {
		first := make([]byte, 1)
		if _, err := io.ReadFull(c.socket, first); err != nil {
			return 0, err
		}
		if c.undecided, c.socket.unread = nil, first; first[0] == handshakeRecord {
			c.stream = tls.Server(c.socket, config)
		}
	}
	return c.stream.Read(p)
}

// httpBuffer is how many bytes package http collects before it writes.
const httpBuffer = 4 << 10

// coalesce writes a piece of a body to the answer w. Package http would send the headers and the first bytes apart from the rest, which
// costs a system call and wakes the client twice. Here they go together.
func (c *conn) coalesce(w io.Writer, p []byte) (int, error) {
	c.coalescing = !c.encrypted()
	n, err := w.Write(p)
	c.coalescing = false
	if err == nil && len(c.held) > 0 {
		_, err = c.Write(nil)
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	switch {
	case c.coalescing && len(c.held)+len(p) <= httpBuffer:
		c.held = append(c.held, p...)
		return len(p), nil
	case len(c.held) == 0:
		return c.stream.Write(p)
	}
	both, held := net.Buffers{c.held, p}, len(c.held)
	n, err := c.patiently(func(int64) (int64, error) { return both.WriteTo(c.Conn) })
	c.held = c.held[:0]
	return max(int(n)-held, 0), err
}

func (c *conn) encrypted() bool { return c.stream != c.socket }

// sendsFiles says whether [conn.ReadFrom] uses sendfile.
func (c *conn) sendsFiles() bool {
	_, raw := c.socket.Conn.(syscall.Conn)
	return raw && !c.encrypted()
}

// borrowed is bytes of a worker's disk, as package http passes them on to [conn.ReadFrom].
type borrowed struct {
	io.Reader
	client.Borrowed
}

func readerOf(b client.Borrowed) borrowed {
	return borrowed{io.NewSectionReader(b.File, b.Offset, b.Length), b}
}

// ReadFrom implements [io.ReaderFrom]. Nothing of what is borrowed may have been read.
func (c *conn) ReadFrom(r io.Reader) (int64, error) {
	if b, is := r.(borrowed); is && c.sendsFiles() {
		return c.socket.sendFile(b.Borrowed)
	}
	return io.Copy(struct{ io.Writer }{c}, r)
}

// socket is a connection whose writes wait for a slow client, and not for one that stands still.
type socket struct {
	net.Conn
	timeout time.Duration
	unread  []byte
}

func (s *socket) Read(p []byte) (int, error) {
	if len(s.unread) == 0 {
		return s.Conn.Read(p)
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// CloseWrite lets a client read a refusal before the rest of its body resets the connection.
func (s *socket) CloseWrite() error {
	if half, able := s.Conn.(interface{ CloseWrite() error }); able {
		return half.CloseWrite()
	}
	return nil
}

// patiently calls write, which is told how much is written, again while it times out after some progress.
func (s *socket) patiently(write func(done int64) (int64, error)) (done int64, err error) {
	for {
		s.SetWriteDeadline(time.Now().Add(s.timeout))
		n, err := write(done)
		if done += n; n < leastProgress || !errors.Is(err, os.ErrDeadlineExceeded) {
			return done, err
		}
	}
}

func (s *socket) Write(p []byte) (int, error) {
	n, err := s.patiently(func(done int64) (int64, error) {
		n, err := s.Conn.Write(p[done:])
		return int64(n), err
	})
	return int(n), err
}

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
