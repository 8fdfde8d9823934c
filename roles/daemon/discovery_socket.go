package daemon

import (
	"crypto/rand"
	"errors"
	"io"
	"iter"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Serve sends each process that connects the answer for its user, until stop is called. It reads nothing from that process. The
// socket's name is random, so nobody can take it first.
func (reg Registry) Serve(answer func(uid int) []byte) (stop func(), err error) {
	return serve(string(reg)+"/"+rand.Text(), answer)
}

func serve(name string, answer func(uid int) []byte) (stop func(), err error) {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: name})
	if err != nil {
		return nil, err
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.AcceptUnix()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // out of descriptors
				time.Sleep(100 * time.Millisecond)
				continue
			}
			if peer, err := peerOf(conn); err == nil {
				data := answer(int(peer.Uid))
				conn.SetDeadline(time.Now().Add(timeout))
				conn.Write(data)
			}
			conn.Close()
		}
	})
	return func() {
		l.Close()
		serving.Wait()
	}, nil
}

// Ask yields the answers of the trusted users' processes as they come, so one that hangs delays no other.
func (reg Registry) Ask(trusted func(uid int) bool) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		names := reg.sockets()
		answers := make(chan []byte, len(names))
		for _, name := range names {
			go func() {
				data, _, _ := read(name, trusted)
				answers <- data
			}()
		}
		for range names {
			if data := <-answers; len(data) > 0 && !yield(data) {
				return
			}
		}
	}
}

// read returns what a socket sends, unless its process is not a trusted user's.
func read(name string, trusted func(uid int) bool) (data []byte, pid int, err error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: name})
	if err != nil {
		return nil, 0, err
	}
	defer conn.Close()
	peer, err := peerOf(conn)
	if err != nil || !trusted(int(peer.Uid)) {
		return nil, 0, os.ErrPermission
	}
	conn.SetDeadline(time.Now().Add(timeout))
	if data, err = io.ReadAll(io.LimitReader(conn, maxRecord)); err != nil {
		data = nil
	}
	return data, int(peer.Pid), err
}

func peerOf(conn *net.UnixConn) (peer *syscall.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	failed := raw.Control(func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	return peer, errors.Join(failed, err)
}
