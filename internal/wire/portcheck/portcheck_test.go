package portcheck

import (
	"context"
	"maps"
	"net"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
)

// firewall answers by the host's name.
type firewall struct{ wire.Network }

func (firewall) Dial(ctx context.Context, addr string) (net.Conn, error) {
	switch host, _, _ := net.SplitHostPort(addr); host {
	case "open":
		conn, _ := net.Pipe()
		return conn, nil
	case "drops":
		<-ctx.Done()
		return nil, ctx.Err()
	case "unnamed":
		return nil, &net.DNSError{}
	case "busy":
		return nil, syscall.EMFILE
	}
	return nil, syscall.ECONNREFUSED
}

func TestProberChecksOnlyItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		known := []string{"open:1", "drops:1", "rejects:1", "unnamed:1", "busy:1"}
		p := Prober{Network: &wire.TLS{Network: firewall{}}, Known: func(context.Context) []string { return known }}
		got := p.Closed(t.Context(), conf.Defaults(), append([]string{"rejects:9204", "rejects:22", "stranger:1", "stranger:9204"}, known...))
		want := map[string]string{"drops:1": "no answer", "rejects:1": "connection refused", "rejects:9204": "connection refused", "unnamed:1": "the name does not resolve"}
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestWebPort(t *testing.T) {
	for property, want := range map[string]int{"bind.host=10.0.0.1": 9204, "web.bind.host=0.0.0.0": 9204, "web.bind.host=127.0.0.1": 0, "web.port=0": 0} {
		c, _, err := conf.Load(conf.Input{Args: []string{"-Dgoosefs.worker." + property}, Env: func(string) string { return "" }, EtcDir: t.TempDir(), Role: conf.RoleUser})
		if err != nil {
			t.Fatal(err)
		}
		if got := (Prober{Role: conf.RoleWorker}).WebPort(c); got != want {
			t.Errorf("%s: %d, want %d", property, got, want)
		}
	}
}
