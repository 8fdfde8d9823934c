package wire

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// Unix is a network of one host and one user: each address is a Unix socket in a folder that only this user, and root, can enter.
type Unix struct {
	Dir string
}

// Listen implements [Network]. It makes the folder, and refuses one that others can enter. A socket that a dead process left is
// replaced.
func (n Unix) Listen(addr string) (net.Listener, error) {
	path, err := n.path(addr)
	if err != nil {
		return nil, err
	}
	if err := PrivateFolder(n.Dir); err != nil {
		return nil, err
	}
	conn, err := dialUnix(context.Background(), path)
	if err == nil {
		conn.Close()
	}
	if info, statErr := os.Lstat(path); statErr == nil && info.Mode().Type() == fs.ModeSocket && errors.Is(err, syscall.ECONNREFUSED) {
		os.Remove(path) // if it stays, the address is in use
	}
	var l *net.UnixListener
	err = shortly(path, func(short string) (err error) {
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		return err
	})
	if err != nil {
		return nil, &fs.PathError{Op: "listen", Path: path, Err: causeOf(err)}
	}
	l.SetUnlinkOnClose(false) // by a name that may not be the real one
	return unixListener{l, sync.OnceFunc(func() { os.Remove(path) })}, nil
}

// Dial implements [Network].
func (n Unix) Dial(ctx context.Context, addr string) (net.Conn, error) {
	path, err := n.path(addr)
	if err != nil {
		return nil, err
	}
	conn, err := dialUnix(ctx, path)
	if _, port, _ := net.SplitHostPort(addr); errors.Is(err, syscall.ECONNREFUSED) {
		if conn, err := dialUnix(ctx, filepath.Join(n.Dir, ":"+port)); err == nil { // of a listener for every host
			return conn, nil
		}
	}
	return conn, err
}

// path is the socket of an address.
func (n Unix) path(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || strings.Contains(addr, "/") {
		return "", fmt.Errorf("address %q: want host:port: %w", addr, syscall.EINVAL)
	}
	if net.ParseIP(host).IsUnspecified() {
		host = ""
	}
	return filepath.Join(n.Dir, host+":"+port), nil
}

// dialUnix connects. A socket that is not there refuses, like a port at which nobody listens.
func dialUnix(ctx context.Context, path string) (conn net.Conn, err error) {
	err = shortly(path, func(short string) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", short)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = syscall.ECONNREFUSED
	}
	if err != nil {
		return nil, &fs.PathError{Op: "connect", Path: path, Err: causeOf(err)}
	}
	return conn, nil
}

type unixListener struct {
	net.Listener
	remove func()
}

func (l unixListener) Close() error {
	l.remove()
	return l.Listener.Close()
}

// PrivateFolder makes a folder that only this user can enter, or checks that the one that exists is such a folder.
func PrivateFolder(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() || info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s is not private: it must be a folder of user %d with mode 700, and no symbolic link; correct that, or choose another one", dir, os.Geteuid())
	}
	return nil
}
