package run

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// testHost runs servers in this process.
type testHost struct {
	t       *testing.T
	socket  string
	result  error // of each server
	servers atomic.Int32
	slow    chan struct{} // a server ends when it gets a value
	ending  chan struct{} // it is about to
}

func newTestHost(t *testing.T) *testHost {
	return &testHost{t: t, socket: SocketFor(rand.Text()), slow: make(chan struct{}, 2), ending: make(chan struct{}, 2)}
}

// start returns the result of a task, such as "A0", and what it says.
func (h *testHost) start(who string, program ...string) (<-chan Result, <-chan string) {
	result, said := make(chan Result, 1), make(chan string, 8)
	task := Task{
		Request: request(who), Socket: h.socket, Say: func(format string, args ...any) { said <- fmt.Sprintf(format, args...) },
		Prepare:     func(Offer) (Program, error) { return Program{Args: program, Environ: os.Environ()}, nil },
		StartServer: func(l Launch) (*exec.Cmd, error) { return nil, h.serve(l, request(who)) },
	}
	if task.Timeout = time.Minute; strings.Contains(who, ":impatient") {
		task.Timeout = 0
	}
	go func() { result <- task.Run() }()
	return result, said
}

func (h *testHost) serve(launch Launch, founder Request) error {
	l, err := net.FileListener(launch.Files[1])
	if err != nil {
		return err
	}
	h.servers.Add(1)
	_, host := Serve(l, founder, "/data")
	host.change(func() { host.endWithin = 0 })
	go func() {
		host.await(h.t.Context(), func() bool { return len(host.mu.tasks) > 0 })
		host.Run(groupOfOne(""), Service{Flush: func(func(string, ...any)) error { return nil }, Settle: func() {}})
		h.ending <- struct{}{}
		<-h.slow
		host.Finish(h.result)
		l.Close() // as the exit of the process would
		host.change(func() {
			for _, task := range host.mu.tasks {
				task.peer.Close()
			}
		})
	}()
	return nil
}

// Two tasks share one server. The one that fails leaves while the other runs, and the last gets the result of the job.
func TestTasksOfOneHost(t *testing.T) {
	h, dir := newTestHost(t), t.TempDir()
	h.result = io.ErrShortWrite
	h.slow <- struct{}{}
	must(t, exec.Command("mkfifo", dir+"/go").Run())
	last, _ := h.start("A0", "cat", dir+"/go")
	gate, err := os.OpenFile(dir+"/go", os.O_WRONLY, 0)
	must(t, err)
	first, _ := h.start("B0", "no-such-program")
	if r := <-first; r.Code != notFound || !errors.Is(r.Err, exec.ErrNotFound) {
		t.Errorf("the first task got %+v", r)
	}
	other, _ := h.start("C0:other", "true")
	if r := <-other; r.Code != Failed || !strings.Contains(r.Err.Error(), "/data is in use") {
		t.Errorf("a task with another source got %+v", r)
	}
	gate.Close()
	if r := <-last; r.Code != Failed || r.Err.Error() != io.ErrShortWrite.Error() {
		t.Errorf("the last task got %+v", r)
	}
	if n := h.servers.Load(); n != 1 {
		t.Errorf("the tasks have started %d servers", n)
	}
}

func TestTaskWaitsForAServerThatEnds(t *testing.T) {
	h := newTestHost(t)
	first, _ := h.start("A0", "true")
	<-h.ending
	second, said := h.start("B0", "sh", "-c", "kill -INT $$")
	for !strings.Contains(<-said, "waiting until an earlier run has ended") {
	}
	impatient, _ := h.start("C0:impatient", "true")
	if r := <-impatient; r.Code != Failed || !strings.Contains(r.Err.Error(), "has not ended within") {
		t.Errorf("at its limit a task got %+v", r)
	}
	close(h.slow)
	if a, b := <-first, <-second; a != (Result{}) || b != (Result{Code: 130, Interrupted: true}) || h.servers.Load() != 2 {
		t.Errorf("got %+v and %+v from %d servers", a, b, h.servers.Load())
	}
}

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
