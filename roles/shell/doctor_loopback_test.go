package shell

import (
	"slices"
	"testing"

	"goosefs/internal/client"
)

func TestWorkersOnLoopback(t *testing.T) {
	workers := []client.Worker{{Host: "127.0.0.1", Port: 1}, {Host: "localhost", Port: 2}, {Host: "192.0.2.7", Port: 1}}
	if got := onLoopbackAmongOthers(workers); !slices.Equal(got, []string{"127.0.0.1:1", "localhost:2"}) {
		t.Errorf("with a worker on a network: %v", got)
	}
	if got := onLoopbackAmongOthers(workers[:2]); got != nil {
		t.Errorf("on one host: %v", got)
	}
}
