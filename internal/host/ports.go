package host

import (
	"fmt"
	"strconv"
	"syscall"
)

// A server that must be told its TCP port before it starts gets a reserved one.
//
// A port that is found free and then released can go to any other process. A reservation instead keeps a socket bound to the port, on
// every IPv4 address, with SO_REUSEADDR and without listening. Linux then assigns the port neither to a bind to port 0 nor to an outgoing
// connection. A server that names the port and sets SO_REUSEADDR, as nearly all do, can listen there, stop, and listen again. While none
// listens, connections are refused.

// HoldPort reserves a port until release is called or the process ends.
func HoldPort() (port int, release func(), err error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, fmt.Errorf("reserve a port: %w", err)
	}
	release = func() { syscall.Close(fd) }
	if port, err = bind(fd); err != nil {
		release()
		return 0, nil, fmt.Errorf("reserve a port: %w", err)
	}
	return port, release, nil
}

// bind sets SO_REUSEADDR last, so that the kernel chooses a port that no other socket has.
func bind(fd int) (port int, err error) {
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{}); err != nil {
		return 0, err
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		return 0, err
	}
	return bound.(*syscall.SockaddrInet4).Port, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
}

// PortUser is the part of testing.TB that a reservation needs.
type PortUser interface {
	Helper()
	Fatal(...any)
	Cleanup(func())
}

// ReservePort reserves a port until the test ends.
func ReservePort(t PortUser) int {
	t.Helper()
	port, release, err := HoldPort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return port
}

// ReservedAddress reserves a port until the test ends, and returns it as 127.0.0.1:port.
func ReservedAddress(t PortUser) string {
	t.Helper()
	return "127.0.0.1:" + strconv.Itoa(ReservePort(t))
}
