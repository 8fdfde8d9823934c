package csi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"goosefs/fuse"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sys/unix"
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
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(dialEvery):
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
		select {
		case <-ctx.Done():
		case <-time.After(dialEvery):
		}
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
