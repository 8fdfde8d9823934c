package spread

import (
	"maps"
	"net"
	"net/netip"
	"syscall"
	"testing"
)

// Each address gets its turn, and one that refuses costs no connection.
func TestAddressesTakeTurns(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := Dialer{lookup: func(string) []netip.Addr {
		return []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3")}
	}}
	tried := map[string]int{}
	dialer := &net.Dialer{Control: func(_, to string, _ syscall.RawConn) error {
		if tried[netip.MustParseAddrPort(to).Addr().String()]++; to != l.Addr().String() {
			return syscall.ECONNREFUSED
		}
		return nil
	}}
	for range 6 {
		conn, err := s.Dial(t.Context(), dialer, "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
	if want := map[string]int{"127.0.0.1": 6, "127.0.0.2": 2, "127.0.0.3": 2}; !maps.Equal(tried, want) {
		t.Errorf("tried %v, want %v", tried, want)
	}
}
