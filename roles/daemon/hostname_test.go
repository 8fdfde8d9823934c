package daemon

import (
	"strings"
	"testing"

	"goosefs/internal/wire"
)

func TestMasterFindsItself(t *testing.T) {
	for _, c := range []struct{ own, local, want, fails string }{
		{own: "M2", local: "m1 m2", want: "m2"},
		{own: "node7", local: "m3", want: "m3"},
		{own: "node7", fails: "none of m1, m2, m3 is its host name (node7)"},
		{own: "node7", local: "m1 m3", fails: "(m1, m3); say which one this is with --hostname"},
	} {
		got, err := findSelf([]string{"m1", "m2", "m3"}, c.own, func(host string) bool { return strings.Contains(c.local, host) })
		if got != c.want || (err != nil) != (c.fails != "") || err != nil && !strings.Contains(err.Error(), c.fails) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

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
