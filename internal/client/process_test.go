package client

import (
	"testing"
	"time"

	"goosefs/internal/wire"
)

// Web ports have no TLS, so an open port must not need a handshake.
func TestCheckPortsNeedsNoTLS(t *testing.T) {
	l, err := wire.TCP{}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	f := Admin{&connection{cfg: Config{Network: timeoutNetwork{&wire.TLS{Network: wire.TCP{}}, time.Minute}}}}
	if closed, _, err := f.CheckPorts(t.Context(), "", []string{l.Addr().String()}); err != nil || len(closed) > 0 {
		t.Errorf("%v, %v", closed, err)
	}
}
