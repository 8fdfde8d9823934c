package run

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// failingListener fails with EMFILE some times before it accepts.
type failingListener struct {
	net.Listener
	failures int
	failed   func() // after the last of them
}

func (l *failingListener) Accept() (net.Conn, error) {
	if l.failures > 0 {
		l.failures--
		return nil, syscall.EMFILE
	}
	l.failed()
	return l.Listener.Accept()
}

func listenFailing(t *testing.T, failed func()) net.Listener {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return &failingListener{l, 2, failed}
}

func TestTaskIsAcceptedAfterAnError(t *testing.T) {
	l := listenFailing(t, func() {})
	r := request("A0")
	_, h := Serve(l, r, "/data")
	conn, err := net.Dial("unix", l.Addr().String())
	must(t, err)
	defer conn.Close()
	task := newPeer(conn)
	must(t, task.send(taskMessage{Request: &r}))
	var greeting, warning, ready hostMessage
	must(t, task.receive(&greeting))
	must(t, task.receive(&warning))
	go h.Run(groupOfOne(""), Service{Settle: func() {}})
	must(t, task.receive(&ready))
	if !strings.Contains(warning.Say, syscall.EMFILE.Error()) || ready.Ready == nil {
		t.Errorf("the task got %+v, and then %+v", warning, ready)
	}
}

func TestHubNamesItsAcceptError(t *testing.T) {
	ctx, giveUp := context.WithCancel(t.Context())
	o := options(t.TempDir(), 0)
	h := newHub(o, listenFailing(t, giveUp))
	if failure := h.gather(ctx); !strings.Contains(failure, "a could not accept a connection: "+syscall.EMFILE.Error()) {
		t.Errorf("the hosts get %q", failure)
	}
}

func TestAcceptEndsWithItsListener(t *testing.T) {
	l := listenFailing(t, func() {})
	must(t, l.Close())
	reported := 0
	accept(l, nil, func(error) { reported++ })
	if reported != 1 {
		t.Errorf("a series of errors was reported %d times", reported)
	}
}
