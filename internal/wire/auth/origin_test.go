package auth

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// connected makes a connection on loopback, and returns the client's socket and the addresses as the server sees them.
func connected(t *testing.T, family int, prepare func(fd int) error) (client *os.File, local, remote netip.AddrPort) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	local = bare(l.Addr().(*net.TCPAddr))
	var to unix.Sockaddr = &unix.SockaddrInet4{Addr: local.Addr().As4(), Port: int(local.Port())}
	fd, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err == syscall.EAFNOSUPPORT {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	} else if family == unix.AF_INET6 {
		to = &unix.SockaddrInet6{Addr: local.Addr().As16(), Port: int(local.Port())}
	}
	if err == nil && prepare != nil {
		err = prepare(fd)
	}
	if err == nil {
		err = unix.Connect(fd, to)
	}
	if err != nil {
		t.Fatal(err)
	}
	client = os.NewFile(uintptr(fd), "client")
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); conn.Close() })
	return client, local, bare(conn.RemoteAddr().(*net.TCPAddr))
}

func TestKernelNamesTheOwnerOfASocket(t *testing.T) {
	want := os.Geteuid()
	if want == 0 {
		want = 4321
	}
	own := func(fd int) error { return unix.Fchown(fd, want, -1) }
	for name, c := range map[string]struct {
		family  int
		prepare func(int) error
	}{
		"IPv4":   {unix.AF_INET, own},
		"mapped": {unix.AF_INET6, own},
		"bound to a device": {unix.AF_INET, func(fd int) error {
			unix.BindToDevice(fd, "lo") // older kernels let only root
			return own(fd)
		}},
	} {
		_, local, remote := connected(t, c.family, c.prepare)
		if uid, err := socketOwner(local, remote); int(uid) != want || err != nil {
			t.Errorf("%s: %d, %v; want %d", name, uid, err, want)
		}
		if s, found, err := listedSocket(remote, local); int(s.uid) != want || !found || err != nil {
			t.Errorf("%s, in /proc: %v, %v, %v; want %d", name, s, found, err, want)
		}
	}
}

// The kernel lists a closed socket as root's, and one that was reset not at all. Neither is root, or another host.
func TestClosedSocketHasNoOwner(t *testing.T) {
	reset := func(fd int) error {
		return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	}
	for _, prepare := range []func(int) error{nil, reset} {
		client, local, remote := connected(t, unix.AF_INET, prepare)
		client.Close()
		if o, err := (Options{}).tcpOrigin(local, remote); err == nil {
			t.Errorf("taken for %+v", o)
		}
	}
}

func TestListenerDoesNotOwnAConnection(t *testing.T) {
	_, listening, _ := connected(t, unix.AF_INET, nil)
	if uid, err := socketOwner(netip.MustParseAddrPort("127.0.0.1:1"), listening); err != errOwnerless {
		t.Errorf("%d, %v", uid, err)
	}
}

func TestOtherHostIsUnverified(t *testing.T) {
	remote := netip.MustParseAddrPort("203.0.113.77:40000") // only looked up in the kernel's table
	if o, err := (Options{}).tcpOrigin(netip.MustParseAddrPort("203.0.113.76:9200"), remote); o != (origin{from: remote.Addr()}) || err != nil {
		t.Errorf("%+v, %v", o, err)
	}
}
