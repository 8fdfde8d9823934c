package wire

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
)

// A host whose name leads to loopback only, as on Debian, is reached by others all the same.
func TestListenOnOwnName(t *testing.T) {
	known := map[string][]string{
		"debian": {"127.0.1.1"}, "both": {"127.0.0.1", "::1"}, "localhost": {"127.0.0.1"}, "ip6-loopback": {"::1"}, "mixed": {"127.0.1.1", "192.0.2.1"},
	}
	var said bytes.Buffer
	n := TCP{Hosts: map[string]string{"table": "127.0.0.1"}, Log: slog.New(slog.NewTextHandler(&said, nil))}
	n.lookup = func(_ context.Context, host string) (ips []net.IPAddr, err error) {
		for _, ip := range known[host] {
			ips = append(ips, net.IPAddr{IP: net.ParseIP(ip)})
		}
		if ips == nil {
			err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
		return ips, err
	}
	for host, want := range map[string]bool{
		"debian": true, "both": true, "localhost": false, "ip6-loopback": false, "mixed": false, "unknown": false, "127.0.1.1": false, "::1": false, "": false,
	} {
		if got := n.onlyLoopback(host); got != want {
			t.Errorf("%q has only loopback addresses: %v", host, got)
		}
	}
	for host, every := range map[string]bool{"debian": true, "table": false, "127.0.0.1": false} {
		said.Reset()
		l, err := n.Listen(host + ":0")
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		if got := l.Addr().(*net.TCPAddr).IP.IsUnspecified(); got != every {
			t.Errorf("%s: it listens on %s", host, l.Addr())
		}
		if got := strings.Contains(said.String(), "name="+host); got != every {
			t.Errorf("%s: the log says %q", host, &said)
		}
	}
}
