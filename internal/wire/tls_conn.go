package wire

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tlsConn is a connection with TLS that makes one system call for many records. crypto/tls makes one for each 16 KiB.
type tlsConn struct {
	*tls.Conn
	below   *batching
	ahead   peeked // reads Conn, once connect has
	network *TLS
	writing sync.Mutex // before below.mu
}

const tlsReadBuffer = 256 << 10

func (n *TLS) newConn(raw net.Conn) *tlsConn {
	return &tlsConn{below: &batching{Conn: raw, reader: bufio.NewReaderSize(raw, tlsReadBuffer)}, network: n}
}

// connect does a client's handshake, and returns the connection to use. In TLS 1.3 the handshake ends before the server has looked at the
// client's certificate, so connect also waits for the server's first byte, which gRPC sends unasked.
//
// With [clearProtocol] that byte is the last one in TLS, and the client answers it with one in the clear. Each end is silent until it has the
// other's byte, so neither has buffered what follows, and both go on with the bare socket.
func (c *tlsConn) connect(ctx context.Context) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { c.below.Close() })
	conn, err := net.Conn(c), c.Handshake()
	if err == nil {
		_, err = c.ahead.peek(c.Conn)
	}
	if err == nil && c.ConnectionState().NegotiatedProtocol == clearProtocol {
		conn = c.below.Conn
		_, err = conn.Write([]byte{0})
	}
	if !stop() {
		return nil, ctx.Err()
	}
	return conn, err
}

// accept is the server's side of [tlsConn.connect].
func (c *tlsConn) accept() (net.Conn, error) {
	if err := c.Handshake(); err != nil || c.ConnectionState().NegotiatedProtocol != clearProtocol {
		return c, err
	}
	_, err := c.Write([]byte{0})
	if err == nil {
		_, err = io.ReadFull(c.below.Conn, make([]byte, 1))
	}
	return c.below.Conn, err
}

func (c *tlsConn) Read(p []byte) (int, error) { return c.ahead.read(c.Conn, p) }

func (c *tlsConn) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	batch := c.network.batches.Get().(*[]byte)
	defer c.network.batches.Put(batch)
	c.below.begin(batch)
	n, err := c.Conn.Write(p)
	if failed := c.below.flush(); failed != nil {
		return 0, failed
	}
	return n, err
}

// Close sends no alert, which could wait for a silent peer. HTTP/2 notices by itself if something is cut off.
func (c *tlsConn) Close() error {
	c.network.open.forget(c)
	return c.below.Close()
}

// batching collects what is written between begin and flush.
type batching struct {
	net.Conn
	reader *bufio.Reader

	mu    sync.Mutex // held while the socket is written, to keep records in order
	batch *[]byte    // nil: writes go out at once
}

func (b *batching) Read(p []byte) (int, error) { return b.reader.Read(p) }

func (b *batching) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.batch == nil {
		return b.Conn.Write(p)
	}
	*b.batch = append(*b.batch, p...)
	return len(p), nil
}

func (b *batching) begin(batch *[]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	*batch = (*batch)[:0]
	b.batch = batch
}

func (b *batching) flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := b.Conn.Write(*b.batch)
	b.batch = nil
	return err
}

// peeked is the first byte of a stream, which has been looked at and is still to be read.
type peeked struct {
	first [1]byte
	held  bool
}

func (k *peeked) peek(from io.Reader) (byte, error) {
	_, err := io.ReadFull(from, k.first[:])
	k.held = err == nil
	return k.first[0], err
}

func (k *peeked) read(from io.Reader, p []byte) (int, error) {
	if !k.held || len(p) == 0 {
		return from.Read(p)
	}
	p[0], k.held = k.first[0], false
	return 1, nil
}

// Peek waits for the first byte of a connection, and returns a connection that still has it. A socket stays as it is, so gRPC holds no
// buffer for it while it is idle, and files can be sent to it by the kernel.
func Peek(conn net.Conn) (net.Conn, byte, error) {
	socket, bare := conn.(syscall.Conn)
	if !bare {
		c := &peekedConn{Conn: conn}
		first, err := c.ahead.peek(conn)
		return c, first, err
	}
	var first [1]byte // stays 0 after an error of the socket, which the next reader meets again
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Read(func(fd uintptr) bool {
			_, _, err := syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
			return err != syscall.EAGAIN
		})
	}
	return conn, first[0], err
}

// peekedConn is a connection with a peeked byte.
type peekedConn struct {
	net.Conn
	ahead peeked
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.ahead.read(c.Conn, p) }

// limitUnacknowledged has the kernel give up a connection whose data nobody acknowledges. gRPC does that only for a bare socket.
func limitUnacknowledged(conn net.Conn, limit time.Duration) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) { // if it fails, pings still find a dead peer
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
	}
}
