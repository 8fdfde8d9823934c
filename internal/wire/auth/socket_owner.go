package auth

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

var (
	errElsewhere = errors.New("the other end is not a socket of this host")
	errOwnerless = errors.New("no process of this host has the other end of the connection")
)

// socket is one end of a TCP connection, as the kernel lists it.
type socket struct {
	uid   uint32
	inode uint64 // 0: it is closed, and uid means nothing
}

// SocketOwner is the user of this host that has the other end of a TCP connection. It fails if there is none.
func SocketOwner(local, remote *net.TCPAddr) (uid uint32, err error) {
	return socketOwner(bare(local), bare(remote))
}

// socketOwner is the user that has the other end of a TCP connection, if that is in this network namespace. It fails with
// errElsewhere if not, or if this kernel does not tell. After any other error the caller must not be taken for a remote one.
func socketOwner(local, remote netip.AddrPort) (uid uint32, err error) {
	loopback := local.Addr().IsLoopback() || remote.Addr().IsLoopback()
	s, found, err := askSocket(remote, local)
	if !found && (loopback || mayBeOwn(remote.Addr())) { // the table also has sockets that are bound to a device
		asked := err == nil
		if s, found, err = listedSocket(remote, local); unsupported(err) && !asked {
			return 0, errElsewhere
		} else if err != nil && !unsupported(err) {
			return 0, err
		}
	}
	switch {
	case found && s.inode != 0:
		return s.uid, nil
	case found || loopback:
		return 0, errOwnerless
	}
	return 0, errElsewhere
}

func unsupported(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

// mayBeOwn is false for an address that no interface of this host has.
func mayBeOwn(addr netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(addr.AsSlice())
	})
}

// diagID, diagRequest and diagReply are inet_diag_sockid, inet_diag_req_v2 and inet_diag_msg of sock_diag(7).
type diagID struct {
	Port, PeerPort [2]byte
	Addr, PeerAddr [16]byte
	Interface      uint32
	Cookie         [2]uint32
}

type diagRequest struct {
	Header                 unix.NlMsghdr
	Family, Protocol, _, _ uint8
	States                 uint32
	ID                     diagID
}

type diagReply struct {
	Header              unix.NlMsghdr
	Family, State, _, _ uint8
	ID                  diagID
	_, _, _, UID, Inode uint32
}

// askSocket asks the kernel for the socket that is bound to at and connected to peer.
func askSocket(at, peer netip.AddrPort) (s socket, found bool, err error) {
	req := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: ^uint32(0), ID: diagID{Cookie: [2]uint32{^uint32(0), ^uint32(0)}}}
	req.Header = unix.NlMsghdr{Len: uint32(binary.Size(req)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if at.Addr().Is4() {
		req.Family = unix.AF_INET // this also finds sockets of IPv6 with mapped addresses, as Java's
	}
	binary.BigEndian.PutUint16(req.ID.Port[:], at.Port())
	binary.BigEndian.PutUint16(req.ID.PeerPort[:], peer.Port())
	copy(req.ID.Addr[:], at.Addr().AsSlice())
	copy(req.ID.PeerAddr[:], peer.Addr().AsSlice())
	b, err := binary.Append(nil, binary.NativeEndian, req)
	if err != nil {
		return s, false, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return s, false, err
	}
	defer unix.Close(fd)
	if err := unix.Sendto(fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return s, false, err
	}
	b = make([]byte, 1024)
	n, from, err := unix.Recvfrom(fd, b, 0) // the kernel has answered by the time that Sendto returns
	if err != nil {
		return s, false, err
	}
	var reply diagReply
	_, err = binary.Decode(b[:n], binary.NativeEndian, &reply)
	sender, _ := from.(*unix.SockaddrNetlink)
	// Without such a connection the kernel answers with an error, or with a socket that listens at the address.
	found = err == nil && sender != nil && sender.Pid == 0 && reply.Header.Type == unix.SOCK_DIAG_BY_FAMILY && reply.ID.PeerPort == req.ID.PeerPort
	return socket{reply.UID, uint64(reply.Inode)}, found, nil
}

// listedSocket looks for the same in the tables of /proc, which takes longer.
func listedSocket(at, peer netip.AddrPort) (s socket, found bool, err error) {
	for _, table := range []string{"tcp", "tcp6"} {
		f, err := os.Open("/proc/self/net/" + table)
		if table == "tcp6" && unsupported(err) {
			break
		}
		if err != nil {
			return s, false, err
		}
		s, found, err = findSocket(f, at, peer)
		f.Close()
		if found || err != nil {
			return s, found, err
		}
	}
	return s, false, nil
}

func findSocket(table io.Reader, at, peer netip.AddrPort) (s socket, found bool, err error) {
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 10 || listedAddress(f[1]) != at || listedAddress(f[2]) != peer {
			continue
		}
		if _, err := fmt.Sscan(f[7]+" "+f[9], &s.uid, &s.inode); err != nil {
			return s, false, fmt.Errorf("table of sockets: %q: %w", lines.Text(), err)
		}
		return s, true, nil
	}
	return s, false, lines.Err()
}

// listedAddress reads ADDRESS:PORT in hexadecimal. The address consists of words of 32 bits in the order of this processor.
func listedAddress(text string) netip.AddrPort {
	words, portText, _ := strings.Cut(text, ":")
	var b []byte
	for ; len(words) >= 8; words = words[8:] {
		word, _ := strconv.ParseUint(words[:8], 16, 32)
		b = binary.NativeEndian.AppendUint32(b, uint32(word))
	}
	addr, _ := netip.AddrFromSlice(b)
	port, _ := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}
