package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Manager is the service manager that started this process. Its methods tell systemd how a service of Type=notify is doing, as
// sd_notify(3) does. The zero value is no manager, and is told nothing.
type Manager struct {
	socket   string
	watchdog time.Duration // it kills a process that is silent for so long; 0: it does not
}

// ManagerFromEnv finds the manager in the environment of the process with the id pid. The variables are inherited by children,
// which the manager does not watch.
func ManagerFromEnv(getenv func(string) string, pid int) Manager {
	m := Manager{socket: getenv("NOTIFY_SOCKET")}
	if owner := getenv("WATCHDOG_PID"); owner != "" && owner != strconv.Itoa(pid) {
		return m
	}
	if usec, err := strconv.ParseInt(getenv("WATCHDOG_USEC"), 10, 64); err == nil && usec > 0 {
		m.watchdog = time.Duration(usec) * time.Microsecond
	}
	return m
}

// Ready says that the service can do its job.
func (m Manager) Ready() error { return m.send("READY=1", "STATUS=serving") }

// Waiting says what the service waits for before it is ready.
func (m Manager) Waiting(forWhat string) error { return m.send("STATUS=waiting for " + forWhat) }

// Reloading says that the service reads its configuration again. Ready ends it.
func (m Manager) Reloading() error {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return err
	}
	return m.send("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", now.Nano()/1000))
}

// Stopping says that the service ends.
func (m Manager) Stopping() error { return m.send("STOPPING=1", "STATUS=stopping") }

// StillStopping says what the end of the service waits for, and asks for another minute.
func (m Manager) StillStopping(waitsFor string) error {
	return m.send("STATUS=stopping: "+strings.ReplaceAll(waitsFor, "\n", " "), fmt.Sprint("EXTEND_TIMEOUT_USEC=", time.Minute.Microseconds()))
}

func (m Manager) send(lines ...string) error {
	if m.socket == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: m.socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(strings.Join(lines, "\n")))
	return err
}

// Watch tells the manager regularly that the process lives, until ctx ends. Before each message it calls alive, which goes
// through what could be stuck: while that does not return, the manager hears nothing, and kills the process in the end.
func (m Manager) Watch(ctx context.Context, alive func()) {
	if m.watchdog == 0 || m.socket == "" {
		return
	}
	tick := time.NewTicker(m.watchdog / 3)
	defer tick.Stop()
	for ctx.Err() == nil {
		alive()
		m.send("WATCHDOG=1")
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// firstStored is the number of the first descriptor that the manager gives a process.
const firstStored = 3

// Store gives the manager a copy of an open file, which the next process of the service gets if this one dies. It takes as many as
// FileDescriptorStoreMax= of the unit says.
func (m Manager) Store(name string, file *os.File) error {
	if m.socket == "" {
		return nil
	}
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	return unix.Sendmsg(socket, []byte("FDSTORE=1\nFDNAME="+name), unix.UnixRights(int(file.Fd())), &unix.SockaddrUnix{Name: m.socket}, 0)
}

// Drop has the manager close what it has under a name.
func (m Manager) Drop(name string) error { return m.send("FDSTOREREMOVE=1", "FDNAME="+name) }

// StoredFiles gives the files that the process with the id pid got from the manager, by name.
func StoredFiles(getenv func(string) string, pid int) map[string]*os.File {
	files := make(map[string]*os.File)
	n, err := strconv.Atoi(getenv("LISTEN_FDS"))
	if err != nil || getenv("LISTEN_PID") != strconv.Itoa(pid) {
		return files
	}
	names := strings.Split(getenv("LISTEN_FDNAMES"), ":")
	for i := range min(n, len(names)) {
		unix.CloseOnExec(firstStored + i)
		files[names[i]] = os.NewFile(uintptr(firstStored+i), names[i])
	}
	return files
}

// NotifyRelay hears what a child process tells the service manager, which listens to its own child only.
type NotifyRelay struct {
	conn   *net.UnixConn
	to     Manager
	began  time.Time
	heard  atomic.Int64 // when it last said that it lives, in nanoseconds since began; 0: it has not yet
	ready  atomic.Int64 // when it first said that it is ready
	within time.Duration
	first  chan struct{} // closed when any child has said that it is ready
	user   int           // whose messages count: every user of the host can send to the socket
}

// childWithin is how long a child may be silent.
const childWithin = 20 * time.Second

// NewRelay listens for a child, on behalf of the manager of this process, if there is one.
func (m Manager) NewRelay() (*NotifyRelay, error) {
	name := fmt.Sprintf("@goosefs-%d-%d", os.Getpid(), time.Now().UnixNano())
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	if err := passCredentials(conn); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	r := &NotifyRelay{conn: conn, to: m, began: time.Now(), within: childWithin, first: make(chan struct{}), user: os.Getuid()}
	if m.watchdog > 0 {
		r.within = min(r.within, m.watchdog/2) // so that the child can be replaced before the manager ends all
	}
	return r, nil
}

// Environment is that of the child: variables of the manager in env are replaced.
func (r *NotifyRelay) Environment(env []string) []string {
	env = slices.DeleteFunc(slices.Clone(env), func(v string) bool {
		return strings.HasPrefix(v, "NOTIFY_SOCKET=") || strings.HasPrefix(v, "WATCHDOG_") || strings.HasPrefix(v, "LISTEN_")
	})
	return append(env, "NOTIFY_SOCKET="+r.conn.LocalAddr().String(), fmt.Sprintf("WATCHDOG_USEC=%d", r.within.Microseconds()))
}

// Run passes messages on until ctx ends. That a child stops says nothing of the service unless stopping says so.
func (r *NotifyRelay) Run(ctx context.Context, stopping func() bool) {
	defer r.conn.Close()
	defer context.AfterFunc(ctx, func() { r.conn.SetReadDeadline(time.Unix(1, 0)) })()
	buf, control := make([]byte, 4096), make([]byte, unix.CmsgSpace(unix.SizeofUcred)) // no room for descriptors
	served := sync.OnceFunc(func() { close(r.first) })
	for ctx.Err() == nil {
		n, nc, _, _, err := r.conn.ReadMsgUnix(buf, control)
		if err != nil || sender(control[:nc]) != r.user {
			continue
		}
		text := string(buf[:n])
		now := int64(time.Since(r.began))
		switch {
		case text == "WATCHDOG=1":
			r.heard.Store(now)
		case strings.HasPrefix(text, "READY=1"):
			r.ready.CompareAndSwap(0, now)
			served()
		}
		if !strings.HasPrefix(text, "STOPPING=1") || stopping() {
			r.to.send(text)
		}
	}
}

// passCredentials has the kernel say who sent each message.
func passCredentials(conn *net.UnixConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSCRED, 1) })
	return errors.Join(err, failed)
}

// sender is the user that a control message names, or -1.
func sender(control []byte) int {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		if cred, err := unix.ParseUnixCredentials(&m); err == nil {
			return int(cred.Uid)
		}
	}
	return -1
}

// Ready is closed when the first child is ready.
func (r *NotifyRelay) Ready() <-chan struct{} { return r.first }

// Begin is called when a new child starts.
func (r *NotifyRelay) Begin() {
	r.heard.Store(0)
	r.ready.Store(0)
}

// Served is for how long the child has been ready.
func (r *NotifyRelay) Served() time.Duration {
	since := r.ready.Load()
	if since == 0 {
		return 0
	}
	return time.Since(r.began) - time.Duration(since)
}

// Silent says whether the child lived and has not said so for too long.
func (r *NotifyRelay) Silent() bool {
	heard := r.heard.Load()
	return heard != 0 && time.Since(r.began)-time.Duration(heard) > r.within
}

// Excuse takes a time in which the child could not run off its silence.
func (r *NotifyRelay) Excuse(pause time.Duration) {
	if heard := r.heard.Load(); heard != 0 {
		r.heard.CompareAndSwap(heard, min(heard+int64(pause), int64(time.Since(r.began))))
	}
}

// Notifier sends the messages about one [Service] to the [Manager] in order, and logs those that fail.
type Notifier struct {
	Manager
	log *slog.Logger

	mu    sync.Mutex // one message after the other
	ready bool       // the manager was told so
}

// NewNotifier returns a notifier for this process's manager.
func NewNotifier(log *slog.Logger) *Notifier {
	return &Notifier{Manager: ManagerFromEnv(os.Getenv, os.Getpid()), log: log}
}

// follow says when the service does its job, and from then on that it lives, until ctx ends or end is called.
func (m *Notifier) follow(ctx context.Context, d Duty) (end func()) {
	if m.Manager == (Manager{}) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	working.Go(func() {
		if d.Await != nil {
			m.Tell(m.Waiting(d.Needs))
			if d.Await(ctx) != nil {
				return
			}
		}
		if !m.announce(ctx) {
			return
		}
		if d.Alive == nil {
			d.Alive = func() {}
		}
		go m.Watch(ctx, d.Alive) // not waited for: it may be stuck
	})
	return func() {
		cancel()
		working.Wait()
	}
}

// announce says that the service does its job, unless it is stopping.
func (m *Notifier) announce(ctx context.Context) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	m.ready = true
	m.Tell(m.Ready())
	return true
}

// reloading says that the configuration is read again, until done is called. A service that is not ready yet does not say so:
// the end of the reload would say that it is.
func (m *Notifier) reloading() (done func()) {
	m.mu.Lock()
	if !m.ready {
		return m.mu.Unlock
	}
	m.Tell(m.Reloading())
	return func() {
		m.Tell(m.Ready())
		m.mu.Unlock()
	}
}

// Stopping says that the service ends, after which a reload is not mentioned.
func (m *Notifier) Stopping() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ready = false
	m.Tell(m.Manager.Stopping())
}

// Tell logs the error of a message to the manager, if there is one.
func (m *Notifier) Tell(err error) {
	if err != nil {
		m.log.Warn("cannot tell the service manager how the service is doing", "err", err)
	}
}
