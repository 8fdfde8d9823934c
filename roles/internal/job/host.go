package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/wire"
)

// lateTasksWithin is how long a server that could not start waits for the tasks that have not connected yet, to give them the reason.
const lateTasksWithin = 3 * time.Second

// taskMessage goes from a task to its server. The first one has only Task.
type taskMessage struct {
	Task     int  `json:",omitempty"`
	Group    int  `json:",omitempty"` // the program has started in this process group
	Stopping bool `json:",omitempty"` // a signal asks the program to end
	Done     bool `json:",omitempty"` // the program has ended
}

// hostMessage goes from a server to a task.
type hostMessage struct {
	Say     string    `json:",omitempty"` // for the user
	Ready   bool      `json:",omitempty"` // the program may start
	S3      *Endpoint `json:",omitempty"` // with Ready
	Environ []string  `json:",omitempty"` // with Ready: further variables of the program
	End     bool      `json:",omitempty"` // the task may exit when the connection closes
	Last    bool      `json:",omitempty"` // with End: the server exits, too
	Failure string    `json:",omitempty"` // with End
}

// attached is a task as its server sees it.
type attached struct {
	*peer
	group    int
	done     bool
	released bool
}

// Host is the tasks of one host.
//
// A task whose program has ended is released as soon as its writes are stored, if another task still runs: its launcher should learn of a
// failure at once. The last task stays until [Host.Finish], because launchers kill what a host's tasks leave behind. When no task is
// connected any more, the host is abandoned.
type Host struct {
	expected int
	abandon  context.CancelFunc
	complete chan struct{} // closed when all expected tasks have connected, or are not expected any more
	idle     chan struct{} // closed when, after that, no program runs
	stopping chan struct{}
	releases sync.WaitGroup

	mu struct {
		sync.Mutex
		tasks []*attached
		seen  map[int]bool // by index
		left  bool         // some task has disconnected
		ready *hostMessage
		flush func() error

		unsaid string // a warning that no task could pass on
	}
}

// Serve accepts the tasks of this host. It waits up to timeout for those that have not started. The context ends when the host is abandoned.
func Serve(l net.Listener, tasks int, timeout time.Duration) (context.Context, *Host) {
	ctx, abandon := context.WithCancel(context.Background())
	h := &Host{expected: tasks, abandon: abandon, complete: make(chan struct{}), idle: make(chan struct{}), stopping: make(chan struct{})}
	h.mu.seen = map[int]bool{}
	time.AfterFunc(timeout, func() { h.change(func() { closeOnce(h.complete) }) })
	go accept(l, h.serve, h.cannotAccept)
	return ctx, h
}

// cannotAccept tells the user why a task has to wait. If no task is connected, the next one says it.
func (h *Host) cannotAccept(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	warning := fmt.Sprintf("warning: a task waits, because it cannot be accepted: %v", err)
	if !h.sayLocked(warning) {
		h.mu.unsaid = warning
	}
}

func (h *Host) serve(p *peer) {
	defer p.Close()
	if checkOwner(p.Conn) != nil {
		return
	}
	t, admitted := &attached{peer: p}, false
	var first taskMessage
	if p.receive(&first) != nil {
		h.change(func() { h.remove(t) }) // the task that started this server may have been killed already
		return
	}
	h.change(func() { admitted = h.admit(t, first.Task) })
	if !admitted { // it is for the next server, which it starts when this one has exited
		io.Copy(io.Discard, p)
		return
	}
	for {
		var m taskMessage
		if p.receive(&m) != nil {
			h.change(func() { h.remove(t) })
			return
		}
		h.change(func() {
			t.group, t.done = max(t.group, m.Group), t.done || m.Done
			if m.Stopping {
				closeOnce(h.stopping)
			}
		})
	}
}

// checkOwner refuses a Unix connection to a process of another user.
func checkOwner(conn net.Conn) error {
	uid, err := wire.Peer(conn.(*net.UnixConn))
	if err == nil && int(uid) != os.Geteuid() {
		err = fmt.Errorf("the socket %s belongs to user %d", conn.RemoteAddr(), uid)
	}
	return err
}

// admit admits each task once. A second goosefs run of the same task must not join the first ones of the others.
func (h *Host) admit(t *attached, index int) bool {
	if h.mu.seen[index] || isClosed(h.idle) {
		return false
	}
	h.mu.seen[index], h.mu.tasks = true, append(h.mu.tasks, t)
	if h.mu.unsaid != "" {
		t.send(hostMessage{Say: h.mu.unsaid})
		h.mu.unsaid = ""
	}
	if h.mu.ready != nil {
		t.send(h.mu.ready)
	}
	return true
}

func (h *Host) remove(t *attached) {
	h.mu.left = true
	h.mu.tasks = slices.DeleteFunc(h.mu.tasks, func(other *attached) bool { return other == t })
	if !t.done && t.group > 1 { // the task was killed, and the kernel has killed only the program itself
		syscall.Kill(-t.group, syscall.SIGKILL)
	}
}

// change calls do under the lock, and then acts on the new state.
func (h *Host) change(do func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	do()
	if len(h.mu.seen) >= h.expected {
		closeOnce(h.complete)
	}
	switch {
	case len(h.mu.tasks) == 0:
		if h.mu.left {
			h.abandon()
		}
	case slices.ContainsFunc(h.mu.tasks, func(t *attached) bool { return !t.done }):
		for _, t := range h.mu.tasks {
			if t.done && !t.released {
				h.release(t)
			}
		}
	case isClosed(h.complete):
		closeOnce(h.idle)
	}
}

func (h *Host) release(t *attached) {
	t.released = true
	flush := h.mu.flush
	h.releases.Go(func() {
		t.send(hostMessage{End: true, Failure: textOf(flush())})
		t.Close()
	})
}

// Say passes a message to the user, through one of the tasks.
func (h *Host) Say(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sayLocked(fmt.Sprintf(format, args...))
}

// sayLocked reports whether a task was there to pass the message on.
func (h *Host) sayLocked(message string) bool {
	i := slices.IndexFunc(h.mu.tasks, func(t *attached) bool { return !t.released })
	if i >= 0 {
		h.mu.tasks[i].send(hostMessage{Say: message})
	}
	return i >= 0
}

// Stopping is closed when a task has got a signal that asks it to end.
func (h *Host) Stopping() <-chan struct{} { return h.stopping }

// Run lets the programs start, and returns when all have ended or the host is abandoned. s3 may be nil. The programs get the variables
// in environ besides their tasks'. flush waits until what has been written so far is stored; it is not called after Run has returned.
func (h *Host) Run(ctx context.Context, s3 *Endpoint, environ []string, flush func() error) {
	h.change(func() {
		h.mu.ready, h.mu.flush = &hostMessage{Ready: true, S3: s3, Environ: environ}, flush
		for _, t := range h.mu.tasks {
			t.send(h.mu.ready)
		}
	})
	select {
	case <-h.idle:
	case <-ctx.Done():
	}
	h.change(func() { closeOnce(h.idle) })
	h.releases.Wait()
}

// Finish gives the result to the remaining tasks. They exit when this process does.
func (h *Host) Finish(ctx context.Context, result error) {
	select {
	case <-h.complete:
	case <-ctx.Done():
	case <-time.After(lateTasksWithin):
	}
	h.change(func() {
		closeOnce(h.idle)
		for _, t := range h.mu.tasks {
			t.send(hostMessage{End: true, Last: true, Failure: textOf(result)})
		}
	})
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func errorOf(text string) error {
	if text == "" {
		return nil
	}
	return errors.New(text)
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// closeOnce needs the lock.
func closeOnce(c chan struct{}) {
	if !isClosed(c) {
		close(c)
	}
}
