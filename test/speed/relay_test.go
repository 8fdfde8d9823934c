package speed

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// far is how a server answers that is not on this host.
type far struct {
	late time.Duration // each request gets there so much later

	requests *atomic.Int64 // counts them; may be nil
}

// relay is a server before another that answers like one that is far. It costs next to no processor time, which is what
// clients and servers here lack: the kernel moves the bytes.
func relay(t testing.TB, to string, f far) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	target := strings.TrimSuffix(strings.TrimPrefix(to, "http://"), "/")
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go f.connect(client, target)
		}
	}()
	return fmt.Sprintf("http://%s/", l.Addr())
}

// connect gives a client a connection to the target of its own, until either side ends it.
func (f far) connect(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		defer client.Close()
		defer server.Close()
		io.Copy(client, server)
	}()
	requests := bufio.NewReader(client)
	for {
		r, err := http.ReadRequest(requests)
		if err != nil {
			return
		}
		if f.requests != nil {
			f.requests.Add(1)
		}
		time.Sleep(f.late)
		if r.Write(server) != nil {
			return
		}
	}
}

// A relay adds its delay to each request of a connection.
func TestRelay(t *testing.T) {
	t.Parallel()
	const size, late = 1 << 20, 20 * time.Millisecond
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write(make([]byte, size))
	}))
	defer origin.Close()
	url := relay(t, origin.URL+"/", far{late: late})
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for range 3 {
		began := time.Now()
		answer, err := client.Get(url + "x")
		must(t, err)
		n, err := io.Copy(io.Discard, answer.Body)
		must(t, err)
		answer.Body.Close()
		if took := time.Since(began); n != size || took < late {
			t.Errorf("%d bytes came after %v, want %d after %v", n, took, size, late)
		}
	}
}
