package link

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/test/wait"
	"goosefs/ufs"
)

// gateways is a name with three addresses.
type gateways struct {
	Transport
	url string

	mu       sync.Mutex
	requests [3]int
	failed   map[string]bool // connections
}

// startGateways serves the addresses. One for which sick is true answers 503, and the one at dead refuses connections.
func startGateways(t *testing.T, dead int, sick func(i int) bool) *gateways {
	g, port := &gateways{failed: map[string]bool{}}, 0
	var all []netip.Addr
	for i := range g.requests {
		if all = append(all, netip.AddrFrom4([4]byte{127, 0, 71, byte(i + 1)})); i == dead {
			continue
		}
		l, err := net.Listen("tcp", fmt.Sprint(all[i], ":", port))
		if err != nil {
			t.Fatal(err)
		}
		port = l.Addr().(*net.TCPAddr).Port
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			g.mu.Lock()
			defer g.mu.Unlock()
			conn := fmt.Sprint(i, r.RemoteAddr)
			if g.failed[conn] || r.Method == http.MethodPut && string(body) != "body" {
				t.Errorf("a failed connection is used again, or the body is %q", body)
			}
			if g.requests[i]++; sick(i) {
				g.failed[conn] = true
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}
		go server.Serve(l)
		t.Cleanup(func() { server.Close() })
	}
	d := NewDialer()
	d.stagger = wait.Limit // on a busy machine any address can seem slow, and the next would get its turn
	d.lookup = func(context.Context, string, string) ([]netip.Addr, error) { return slices.Clone(all), nil }
	base := &http.Transport{DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
		return d.Dial(ctx, &net.Dialer{}, network, to)
	}}
	g.url = fmt.Sprint("http://store.test:", port)
	g.Transport = Transport{Link: New(Options{Retry: ufs.Retry{Base: time.Millisecond}}), Base: base, Dialer: d, Listing: func(*http.Request) bool { return false }}
	t.Cleanup(g.CloseIdleConnections)
	return g
}

func (g *gateways) call(t *testing.T, method string) {
	t.Helper()
	err := g.Link.Do(t.Context(), func(ctx context.Context) error {
		r, _ := http.NewRequestWithContext(ctx, method, g.url, strings.NewReader(map[string]string{http.MethodPut: "body"}[method]))
		answer, err := g.RoundTrip(r)
		if err != nil {
			return fmt.Errorf("%v: %w", err, syscall.EINVAL)
		}
		answer.Body.Close()
		return refusal(answer)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAddressesTakeTurns(t *testing.T) {
	g := startGateways(t, 1, func(int) bool { return false })
	for range 9 {
		g.call(t, http.MethodGet)
		g.CloseIdleConnections()
	}
	if g.requests[0] < 3 || g.requests[2] < 3 {
		t.Errorf("requests by address: %v", g.requests)
	}
}

func TestRepeatsGoToAnotherAddress(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodDelete} {
		g := startGateways(t, -1, func(i int) bool { return i != 0 })
		for range 20 {
			g.call(t, method)
		}
		if g.requests[0] != 20 || g.requests[1] != 1 || g.requests[2] > 1 {
			t.Errorf("%s: requests by address: %v", method, g.requests)
		}
	}
}

func TestAddresses(t *testing.T) {
	prefix := netip.MustParsePrefix
	tests := []struct {
		rule    AddressRule
		ip      string
		allowed bool
	}{
		{AddressRule{}, "127.0.0.1", true}, {AddressRule{}, "::1", true}, {AddressRule{}, "10.1.2.3", true}, {AddressRule{}, "192.168.1.1", true},
		{AddressRule{}, "93.184.216.34", true}, {AddressRule{}, "2606:2800:220:1::1", true}, {AddressRule{}, "fd00::1", true},
		{AddressRule{}, "169.254.169.254", false}, {AddressRule{}, "169.254.0.1", false}, {AddressRule{}, "0.0.0.0", false}, {AddressRule{}, "0.1.2.3", false},
		{AddressRule{}, "100.100.100.200", false}, {AddressRule{}, "168.63.129.16", false}, {AddressRule{}, "192.0.0.192", false}, {AddressRule{}, "224.0.0.1", false},
		{AddressRule{}, "255.255.255.255", false}, {AddressRule{}, "::", false}, {AddressRule{}, "fe80::1", false}, {AddressRule{}, "fe80::1%eth0", false},
		{AddressRule{}, "fd00:ec2::254", false}, {AddressRule{}, "fd20:ce::254", false}, {AddressRule{}, "ff02::1", false},
		{AddressRule{}, "::ffff:169.254.169.254", false}, {AddressRule{}, "::ffff:a9fe:a9fe", false}, {AddressRule{}, "64:ff9b::169.254.169.254", false},
		{AddressRule{}, "::169.254.169.254", false}, {AddressRule{}, "2002:a9fe:a9fe::", false}, {AddressRule{}, "64:ff9b::93.184.216.34", true},
		{AddressRule{Deny: LoopbackAddresses()}, "127.0.0.1", false}, {AddressRule{Deny: LoopbackAddresses()}, "127.255.0.9", false}, {AddressRule{Deny: LoopbackAddresses()}, "::1", false},
		{AddressRule{Deny: LoopbackAddresses()}, "::ffff:127.0.0.1", false}, {AddressRule{Deny: LoopbackAddresses()}, "10.0.0.1", true},
		{AddressRule{Deny: PrivateAddresses()}, "10.0.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "172.31.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "172.32.0.1", true},
		{AddressRule{Deny: PrivateAddresses()}, "192.168.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "100.64.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "fd12::1", false},
		{AddressRule{Allow: []netip.Prefix{prefix("169.254.7.0/24")}}, "169.254.7.1", true},
		{AddressRule{Allow: []netip.Prefix{prefix("169.254.7.0/24")}}, "169.254.8.1", false},
		{AddressRule{Allow: []netip.Prefix{prefix("10.1.0.0/16")}, Deny: PrivateAddresses()}, "10.1.2.3", true},
		{AddressRule{Allow: []netip.Prefix{prefix("10.1.0.0/16")}, Deny: PrivateAddresses()}, "10.2.2.3", false},
	}
	for _, test := range tests {
		at := "[" + test.ip + "]:80"
		if err := test.rule.Control("tcp", at, nil); (err == nil) != test.allowed {
			t.Errorf("%s with %+v: %v", test.ip, test.rule, err)
		}
	}
	for _, bad := range []string{"127.0.0.1", "name:80", ""} {
		if (AddressRule{}).Control("tcp", bad, nil) == nil {
			t.Errorf("%q is allowed", bad)
		}
	}
}

func TestConfiguredEndpoints(t *testing.T) {
	t.Parallel()
	permits := func(r AddressRule, ip string) bool { return r.Permit(netip.MustParseAddr(ip)) == nil }
	for _, ip := range []string{"169.254.0.47", "169.254.1.49", "::ffff:169.254.0.47", "64:ff9b::169.254.0.47", "fe80::1%eth0"} {
		if !permits(AddressRule{Configured: true}, ip) || permits(AddressRule{}, ip) {
			t.Errorf("%s must be allowed for a configured endpoint, and only for that", ip)
		}
	}
	for _, ip := range []string{
		"169.254.169.254", "169.254.169.252", "169.254.170.2", "169.254.170.23", "169.254.0.23", "169.254.10.10", "169.254.42.42",
		"100.100.100.200", "168.63.129.16", "192.0.0.192", "fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254", "fe80::a9fe:a9fe%eth0",
		"::ffff:169.254.0.23", "64:ff9b::169.254.169.254", "2002:a9fe:17::", "0.0.0.0", "224.0.0.1", "255.255.255.255", "::", "ff02::1",
	} {
		if permits(AddressRule{Configured: true}, ip) {
			t.Errorf("%s is allowed for a configured endpoint", ip)
		}
	}
	if permits(AddressRule{Configured: true, Deny: []netip.Prefix{netip.MustParsePrefix("169.254.0.0/16")}}, "169.254.0.47") {
		t.Error("Deny does not hold for a configured endpoint")
	}
}
