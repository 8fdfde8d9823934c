package csi

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"

	"goosefs/fuse"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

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
