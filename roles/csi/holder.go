package csi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// Holder is the server's end: it has the connection of a mount, as the driver has.
type Holder struct {
	Connection *fuse.Connection
	Words      *clusterpb.MountWords // that the mount began with: they may be older than those of the request

	socket  string
	request *clusterpb.MountRequest
	log     *slog.Logger
	driver  *net.UnixConn
	stop    context.CancelFunc
	stopped chan struct{}
}

// Take asks the driver that listens at a socket for the connection of a mount. It waits until there is a driver, and until the server
// before this one has left.
func Take(ctx context.Context, socket string, r *clusterpb.MountRequest, log *slog.Logger) (*Holder, error) {
	h := &Holder{socket: socket, request: r, log: log, stopped: make(chan struct{})}
	var err error
	if h.driver, err = h.dial(ctx); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { h.driver.SetDeadline(time.Unix(1, 0)) })()
	var reply clusterpb.MountReply
	err = wire.SendPacket(h.driver, r, nil)
	if err == nil {
		h.Connection, err = receiveConnection(h.driver, &reply)
	}
	if err == nil && reply.Error != "" {
		err = errors.New(reply.Error)
	}
	if err == nil && h.Connection == nil {
		err = errNoConnection
	}
	if err != nil {
		return nil, errors.Join(err, h.driver.Close())
	}
	h.Words = reply.Words
	following, stop := context.WithCancel(context.Background())
	h.stop = stop
	go h.follow(following)
	return h, nil
}

// dial waits until a driver listens.
func (h *Holder) dial(ctx context.Context) (*net.UnixConn, error) {
	for said := false; ; said = true {
		conn, err := wire.DialHandouts(h.socket)
		if err == nil {
			return conn, nil
		}
		if !said {
			h.log.Info("waiting for the driver of the node", "err", err)
		}
		if !retry.Sleep(ctx, dialEvery) {
			return nil, err
		}
	}
}

const dialEvery = 200 * time.Millisecond

// follow gives the connection to each driver that takes the place of another one.
func (h *Holder) follow(ctx context.Context) {
	defer close(h.stopped)
	for {
		driver := h.driver
		stop := context.AfterFunc(ctx, func() { driver.SetReadDeadline(time.Unix(1, 0)) })
		driver.Read(make([]byte, 1)) // the driver says nothing more, but ends
		if !stop() || !h.give(ctx) {
			return
		}
	}
}

// give gives the connection to the next driver. It returns false if ctx or the mount has ended before.
func (h *Holder) give(ctx context.Context) bool {
	h.driver.Close()
	for ctx.Err() == nil && h.Connection.Alive() {
		conn, err := h.dial(ctx)
		if err != nil {
			return false
		}
		if err = h.offer(ctx, conn); err == nil {
			h.driver = conn
			h.log.Info("gave the mount to a new driver", "mount", h.request.Name)
			return true
		}
		h.log.Warn("the driver does not take the mount", "err", err)
		conn.Close()
		retry.Sleep(ctx, dialEvery)
	}
	return false
}

func (h *Holder) offer(ctx context.Context, driver *net.UnixConn) error {
	defer context.AfterFunc(ctx, func() { driver.SetDeadline(time.Unix(1, 0)) })()
	r := clusterpb.MountRequest{Name: h.request.Name, Words: h.Words, MaxReadAhead: h.request.MaxReadAhead, Held: true}
	var reply clusterpb.MountReply
	err := sendConnection(driver, &r, h.Connection)
	if err == nil {
		_, err = wire.ReceivePacket(driver, &reply)
	}
	if err == nil && reply.Error != "" {
		err = errors.New(reply.Error)
	}
	return err
}

// Leave returns when the driver has the connection, so that this process may end and the mount goes on.
func (h *Holder) Leave() {
	h.stop()
	<-h.stopped
	if gone(h.driver) {
		h.give(context.Background())
	}
	h.driver.Close()
	h.Connection.Close()
}

// gone says whether the other end of a conversation has ended.
func gone(conn *net.UnixConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return true
	}
	ended := true
	raw.Control(func(fd uintptr) {
		poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | unix.POLLRDHUP}}
		n, err := unix.Poll(poll, 0)
		ended = n != 0 || err != nil
	})
	return ended
}

// End asks the driver to end a mount, whether or not programs use it.
func End(ctx context.Context, socket, name string) error {
	conn, err := wire.DialHandouts(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	var reply clusterpb.MountReply
	err = wire.SendPacket(conn, &clusterpb.MountRequest{Name: name, End: true}, nil)
	if err == nil {
		_, err = wire.ReceivePacket(conn, &reply)
	}
	if err == nil && reply.Error != "" {
		err = errors.New(reply.Error)
	}
	return err
}

var errNoConnection = errors.New("the connection of the mount did not come with the message")

// sendConnection sends a message and the connection of a mount.
func sendConnection(to *net.UnixConn, m proto.Message, c *fuse.Connection) error {
	if err := wire.SendPacket(to, m, c.Device); err != nil {
		return err
	}
	return wire.SendPacket(to, &clusterpb.MountMemory{Point: c.Point}, c.Kept)
}

// receiveConnection receives a message, and the connection if one comes with it.
func receiveConnection(from *net.UnixConn, m proto.Message) (*fuse.Connection, error) {
	device, err := wire.ReceivePacket(from, m)
	if err != nil || device == nil {
		return nil, err
	}
	var memory clusterpb.MountMemory
	kept, err := wire.ReceivePacket(from, &memory)
	if err == nil && kept == nil {
		err = errNoConnection
	}
	if err != nil {
		return nil, errors.Join(err, device.Close())
	}
	return &fuse.Connection{Point: memory.Point, Device: device, Kept: kept}, nil
}

// Backing asks the driver to give the kernel the files of workers that it reads itself: servers have no right to. It implements
// [fuse.Backing].
type Backing struct {
	Socket string
	Name   string // of the mount

	mu     sync.Mutex
	driver *net.UnixConn // nil: not connected
	unused []int32       // to be closed, when there is a driver
}

// OpenBacking gives the kernel a file.
func (b *Backing) OpenBacking(file *os.File) (id int32, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closeUnused()
	return b.ask(&clusterpb.BackingRequest{Open: true}, file)
}

// CloseBacking takes one away from the kernel, now or with the next call.
func (b *Backing) CloseBacking(id int32) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unused = append(b.unused, id)
	return b.closeUnused()
}

func (b *Backing) closeUnused() error {
	for len(b.unused) > 0 {
		if _, err := b.ask(&clusterpb.BackingRequest{Close: b.unused[0]}, nil); errors.Is(err, errNoDriver) {
			return err
		}
		b.unused = b.unused[1:]
	}
	return nil
}

var errNoDriver = errors.New("the driver of the node does not answer")

// ask asks the driver, or the one that has taken its place.
func (b *Backing) ask(r *clusterpb.BackingRequest, file *os.File) (int32, error) {
	for again := b.driver != nil; ; again = false {
		var reply clusterpb.BackingReply
		err := b.connect()
		if err == nil {
			err = wire.SendPacket(b.driver, r, file)
		}
		if err == nil {
			_, err = wire.ReceivePacket(b.driver, &reply)
		}
		switch {
		case err == nil && reply.Errno != 0:
			return 0, syscall.Errno(reply.Errno)
		case err == nil:
			return reply.Id, nil
		}
		if b.driver != nil {
			b.driver.Close()
			b.driver = nil
		}
		if !again {
			return 0, errNoDriver
		}
	}
}

func (b *Backing) connect() (err error) {
	if b.driver != nil {
		return nil
	}
	if b.driver, err = wire.DialHandouts(b.Socket); err != nil {
		b.driver = nil
		return err
	}
	return wire.SendPacket(b.driver, &clusterpb.MountRequest{Name: b.Name, Backing: true}, nil)
}

// back does what a server asks for by [Backing], until it has ended.
func (t *mounts) back(conn *net.UnixConn, m *mount) error {
	for {
		var r clusterpb.BackingRequest
		file, err := wire.ReceivePacket(conn, &r)
		if err != nil {
			return nil // it is gone
		}
		reply := clusterpb.BackingReply{Done: true}
		t.mu.Lock()
		connection := m.connection
		t.mu.Unlock()
		reply.Id, err = t.change(connection, file, r.Close)
		if file != nil {
			file.Close()
		}
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			reply.Errno = uint32(errno)
		}
		if err := wire.SendPacket(conn, &reply, nil); err != nil {
			return nil
		}
	}
}

// change gives the kernel a file, or takes one away.
func (t *mounts) change(c *fuse.Connection, file *os.File, unused int32) (int32, error) {
	switch {
	case c == nil && t.outlives:
		return 0, syscall.EAGAIN // this driver has just started: the server is about to give it the connection
	case c == nil:
		return 0, syscall.EPERM
	case file == nil:
		return 0, c.CloseBacking(unused)
	}
	return c.OpenBacking(file)
}
