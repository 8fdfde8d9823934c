package worker

import (
	"cmp"
	"strings"
	"testing"

	"goosefs/internal/wire"
)

func TestOwnAddress(t *testing.T) {
	routes := map[string]string{"debian:1": "127.0.0.1", "localhost:1": "127.0.0.1", "127.0.0.9:1": "127.0.0.1", "other:1": "192.0.2.7"}
	network := wire.TCP{Hosts: map[string]string{"pod": "127.0.0.9"}}
	for masters, want := range map[string]string{
		"debian:1": "debian", "debian:1 unknown:1 other:1": "192.0.2.7", "localhost:1 other:1": "192.0.2.7", "localhost:1 debian:1": "debian",
		"localhost:1": "127.0.0.1", "127.0.0.9:1": "127.0.0.1", "pod:1": "127.0.0.1", "unknown:1": "",
	} {
		if got := ownAddress(network, strings.Fields(masters), func(to string) string { return routes[to] }); got != want {
			t.Errorf("%s: %q, want %q", masters, got, want)
		}
	}
}

func TestChooseHost(t *testing.T) {
	for _, c := range []struct{ host, bind, masterBind, wantHost, wantBind string }{
		{"w", "192.0.2.7", "", "w", "192.0.2.7"},
		{"", "192.0.2.7", "", "192.0.2.7", "192.0.2.7"},
		{"0.0.0.0", "", "", "127.0.0.1", "0.0.0.0"},
		{"", "", "0.0.0.0", cmp.Or(interfaceAddress(), "127.0.0.1"), ""},
	} {
		o := Options{Host: c.host, Bind: c.bind, Masters: []string{"127.0.0.1:9200"}}
		if err := o.chooseHost(wire.TCP{}, c.masterBind); err != nil || o.Host != c.wantHost || o.Bind != c.wantBind {
			t.Errorf("%+v: host %q, bind %q, %v", c, o.Host, o.Bind, err)
		}
	}
}
