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
