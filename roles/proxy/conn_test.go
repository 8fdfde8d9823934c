package proxy

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"goosefs/test/rolestest"
)

// Headers and body end before, at and behind the buffers of package http, on one connection.
func TestBodiesAroundTheBufferSizes(t *testing.T) {
	s := start(t, rolestest.Options{}, func(o *Options) { o.Client.NoShortCircuit = true })
	data := noise(1, bufferSize+3*httpBuffer)
	s.do("PUT /bkt/k", data).ok()
	for _, base := range []int{0, bufferSize} {
		for n := base + 512; n <= base+3*httpBuffer; n += 512 {
			s.do("GET /bkt/k", "", fmt.Sprint("Range: bytes=0-", n-1)).is(http.StatusPartialContent, data[:n])
		}
	}
}

func TestCoalescedWriteReportsAClosedConnection(t *testing.T) {
	for _, size := range []int{httpBuffer, 3 * httpBuffer} {
		ours, theirs := net.Pipe()
		theirs.Close()
		s := &socket{Conn: ours, timeout: time.Minute}
		c := &conn{socket: s, stream: s}
		w := bufio.NewWriterSize(struct{ net.Conn }{c}, httpBuffer)
		w.WriteString("headers")
		if _, err := c.coalesce(w, make([]byte, size)); err == nil {
			t.Errorf("%d bytes were written to a closed connection", size)
		}
	}
}
