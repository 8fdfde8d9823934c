package host

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestServerRestartsOnReservedPort(t *testing.T) {
	address := ReservedAddress(t)
	for range 2 {
		if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("without a server: %v", err)
		}
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := net.Listen("tcp", address); !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("a second server: %v", err)
		}
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		l.Close()
	}
}

// If the ports were released, dozens of these listeners would get one of them.
func TestKernelAssignsNoReservedPort(t *testing.T) {
	reserved := make(map[int]bool)
	for range 300 {
		reserved[ReservePort(t)] = true
	}
	if len(reserved) != 300 {
		t.Fatalf("300 reservations have %d ports", len(reserved))
	}
	for range 2000 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		if reserved[l.Addr().(*net.TCPAddr).Port] {
			t.Fatalf("the kernel assigned %s", l.Addr())
		}
	}
}
