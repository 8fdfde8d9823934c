package web

import (
	"fmt"
	"testing"
)

func TestDeprecatedNetworks(t *testing.T) {
	const released = "[127.0.0.0/8 ::1/128] [10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 fc00::/7]"
	if got := fmt.Sprint(Loopback(), Private()); got != released {
		t.Errorf("got %s, want %s", got, released)
	}
}
