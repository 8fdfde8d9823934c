package run

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// Exit codes other than the program's own. They are those of env(1), timeout(1) and docker run.
const (
	Failed        = 125 // the cache could not start, or something is not stored
	cannotExecute = 126
	notFound      = 127
	signaled      = 128 // plus the number of the signal
)

// Task is one goosefs run.
type Task struct {
	Request
	Socket string // see [SocketFor]
	Say    func(format string, args ...any)
	// StartServer starts a process that calls [Serve].
	StartServer func(Launch) (*exec.Cmd, error)
	// Prepare is called when the cache is ready.
	Prepare func(Offer) (Program, error)
}

// SocketFor returns the socket at which the tasks of this user meet that name the same place. They also have the same view of paths and of
// processes.
func SocketFor(place string) string {
	mounts, _ := os.Readlink("/proc/self/ns/mnt")
	pids, _ := os.Readlink("/proc/self/ns/pid")
	var root syscall.Stat_t
	syscall.Stat("/", &root)
	return fmt.Sprintf("@goosefs-run-%d-%s", os.Geteuid(), digest(fmt.Sprint(mounts, pids, root.Dev, root.Ino, "\x00", place)))
}

// Result is how a task has ended.
type Result struct {
	Code int
	Err  error // explains a code that is not the program's
	// Interrupted says that the user has pressed Ctrl-C, and that no program has handled it. See [DieOfInterrupt].
	Interrupted bool
}

// DieOfInterrupt ends this process by SIGINT. A shell goes on with its script after any exit code. It returns if the signal was ignored from
// the start.
func DieOfInterrupt() {
	if signal.Reset(syscall.SIGINT); !signal.Ignored(syscall.SIGINT) {
		syscall.Kill(os.Getpid(), syscall.SIGINT)
		time.Sleep(time.Second) // another thread may get it
	}
}

// run is a task with its signals and its link.
type run struct {
	*link
	signals  <-chan os.Signal
	stopping bool  // a signal has asked the program to end
	ended    bool  // the link has its result
	failure  error // which is this
}

// Run runs the program beside the host's cache.
func (t Task) Run() Result {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // by nohup, which the program then inherits
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	r := &run{link: t.connect(), signals: signals}
	for {
		select {
		case offer := <-r.ready:
			return r.finish(r.execute(offer))
		case err := <-r.result:
			return Result{Code: Failed, Err: err}
		case which := <-signals:
			if which := which.(syscall.Signal); asksToEnd(which) {
				return Result{Code: signaled + int(which), Interrupted: which == syscall.SIGINT}
			}
		}
	}
}

func asksToEnd(s syscall.Signal) bool {
	return s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGHUP || s == syscall.SIGQUIT
}

// note tells the server of a signal that asks the job to end.
func (r *run) note(which syscall.Signal) {
	if asksToEnd(which) {
		r.stopping = true
		r.report(func(p *progress) { p.Stopping = true })
	}
}

// execute returns when the program has ended, and no process that it has left can write any more.
func (r *run) execute(offer Offer) Result {
	plan, err := r.Prepare(offer)
	if err != nil {
		return Result{Code: Failed, Err: err}
	}
	if plan.Ended != nil {
		defer plan.Ended()
	}
	p, err := plan.start(func(group int) { r.report(func(of *progress) { of.Group = group }) })
	if err != nil {
		return Result{Code: startFailure(err), Err: err}
	}
	defer p.stopReaping()
	result := r.follow(p)
	if r.stopping {
		p.terminateGroup() // its children would keep files open, and the time is short
	}
	if plan.Writes != nil {
		if err := r.endLeftovers(plan.Writes, offer.Patience, &result); err != nil {
			return Result{Code: Failed, Err: err}
		}
	}
	return result
}

// follow passes signals to the program until it ends.
func (r *run) follow(p *process) Result {
	for {
		select {
		case result := <-p.exited:
			for len(r.signals) > 0 { // the terminal has sent them to the program, too
				r.note((<-r.signals).(syscall.Signal))
			}
			return result
		case which := <-r.signals:
			p.forward(which.(syscall.Signal))
			r.note(which.(syscall.Signal))
		case r.failure = <-r.result:
			r.ended = true
			r.Say("%v", r.failure)
		}
	}
}

// finish waits until the writes of a program that has ended are stored. Launchers repeat SIGTERM, and then wait: only the user gives up.
func (r *run) finish(result Result) Result {
	r.report(func(p *progress) { p.Done, p.Failed = true, result.Code != 0 })
	for warned := false; !r.ended; {
		select {
		case r.failure = <-r.result:
			r.ended = true
		case which := <-r.signals:
			switch r.note(which.(syscall.Signal)); {
			case which != syscall.SIGINT:
			case warned:
				return Result{Code: Failed, Err: errors.New("interrupted; the next run stores what is pending"), Interrupted: true}
			default:
				r.Say("waiting until all is stored; press Ctrl-C again to leave that to the next run")
				warned, result.Interrupted = true, true
			}
		}
	}
	if r.failure != nil {
		return Result{Code: Failed, Err: errors.Join(result.Err, r.failure)}
	}
	return result
}

const (
	lookEvery     = 10 * time.Millisecond // for a server that is starting or ending
	maxSuccessors = 3                     // that a task starts in a row, and that do not get ready
)

var errServerGone = errors.New("the process that had the cache has died")

// Handover lets the tasks of a server start a successor when that is killed, as it is with the job that has started it.
//
// Each task holds the server's files: first its listening socket, then what the server wants its successor to have, such as the connection of
// its mount. So programs and new tasks only wait while there is no server. The task that binds the lock starts the successor. The lock is a
// second socket, which each server holds until it exits. Both sockets are abstract, so neither is ever stale.
type Handover struct {
	State []byte // for the successor
}

// Launch is what a new server gets.
type Launch struct {
	Files    []*os.File // the lock, the listening socket, and the further files of the handover
	Handover *Handover  // nil: there is no predecessor
}

// link is a task's connection to its server, and to that one's successors. Its goroutine sends ready at most once, and then one result.
type link struct {
	Task
	ready  chan Offer
	result chan error

	mu struct {
		sync.Mutex
		peer     *peer // nil: there is none now
		progress progress
	}

	// For its goroutine:
	offer    *Offer
	held     []*os.File // of the handover
	server   int        // its process id
	started  *exec.Cmd  // the latest server, if this task has started it
	loss     string     // see [Host.ReportLoss]
	lost     error      // the reports of servers that have died
	launches int        // since a server was ready
}

func (t Task) connect() *link {
	l := &link{Task: t, ready: make(chan Offer, 1), result: make(chan error, 1)}
	go func() {
		err := l.run()
		l.letGo()
		l.result <- errors.Join(l.lost, err)
	}()
	return l
}

// report passes a change of the program's progress to the server. A failure shows as the end of the connection.
func (l *link) report(change func(*progress)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if change(&l.mu.progress); l.mu.peer != nil {
		l.mu.peer.send(taskMessage{Progress: l.mu.progress})
	}
}

func (l *link) letGo() {
	for _, f := range l.held {
		f.Close()
	}
	l.held = nil
}

func (l *link) run() error {
	for {
		ended, err := l.session()
		switch {
		case ended || err != nil:
			return err
		case l.offer == nil && l.started != nil:
			return fmt.Errorf("%w (%v)", errServerGone, l.started.Wait())
		case l.offer == nil: // that server has ended without this task
			continue
		case l.held == nil:
			return fmt.Errorf("%w; the next run stores what is pending", errServerGone)
		}
		l.Say("the process that had the cache was killed, for example with the job that started it; another one takes over")
		l.lost, l.loss = errors.Join(l.lost, errorOf(l.loss)), ""
		syscall.Kill(-l.server, syscall.SIGKILL) // its child must not serve the mount beside the next one
		if l.started != nil {
			go l.started.Wait()
		}
		l.started = nil
	}
}

// session talks to one server, and reports whether that has let the task go.
func (l *link) session() (ended bool, err error) {
	p, err := l.dial()
	if err != nil {
		return false, err
	}
	defer p.Close()
	l.mu.Lock()
	l.mu.peer = p
	p.send(taskMessage{Request: &l.Request, Starter: l.started != nil, Progress: l.mu.progress})
	l.mu.Unlock()
	if greeted, err := l.awaitGreeting(p); !greeted {
		return false, err
	}
	for {
		var m hostMessage
		if p.receive(&m) != nil {
			return false, nil
		}
		if m.Loss != nil {
			l.loss = *m.Loss
		}
		switch {
		case m.Say != "":
			l.Say("%s", m.Say)
		case m.Ready != nil:
			l.letGo()
			if l.offer == nil {
				l.report(func(p *progress) { p.Started = true })
				l.ready <- *m.Ready
			}
			l.offer, l.held, l.launches = m.Ready, p.takeFiles(), 0
		case m.End:
			l.letGo()
			for p.receive(new(hostMessage)) == nil {
			}
			if m.Last && l.started != nil {
				l.started.Wait()
			}
			return true, errorOf(m.Failure)
		}
	}
}

// dial connects to the socket. If nobody has it, this task starts a server.
func (l *link) dial() (*peer, error) {
	for end := time.Now().Add(dialWithin); ; time.Sleep(lookEvery) {
		conn, err := l.dialOrLaunch()
		switch {
		case err == nil:
			return newPeer(conn), nil
		case !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.EAGAIN) || time.Now().After(end): // a server is starting or ending
			return nil, err
		}
	}
}

func (l *link) dialOrLaunch() (net.Conn, error) {
	lock, err := bind(l.Socket + "-lock")
	if err != nil {
		return nil, err
	}
	var listener *os.File
	if lock != nil {
		defer lock.Close()
		if listener, err = bind(l.Socket); err != nil {
			return nil, err
		}
	}
	if listener != nil {
		defer listener.Close()
	}
	conn, err := net.Dial("unix", l.Socket) // before the server starts, so that it notices if this task is killed
	if err != nil {
		return nil, err
	}
	switch err = checkOwner(conn); {
	case err != nil:
	case listener != nil:
		l.started, err = l.StartServer(Launch{Files: []*os.File{lock, listener}})
	case lock != nil && l.held != nil:
		err = l.launchSuccessor(lock)
	}
	if err != nil {
		conn.Close()
	}
	return conn, err
}

// bind returns a new listening socket, or nil if another process has the name.
func bind(name string) (*os.File, error) {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: name})
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	return listener.File()
}

func (l *link) launchSuccessor(lock *os.File) (err error) {
	if l.launches++; l.launches > maxSuccessors {
		return fmt.Errorf("%w, and so have its successors; the next run stores what is pending", errServerGone)
	}
	l.started, err = l.StartServer(Launch{Files: append([]*os.File{lock}, l.held...), Handover: l.offer.Handover})
	return err
}

// awaitGreeting waits for the server's first message. The socket of a handover takes connections without a server, so the task that was to start
// the successor may have been killed, too.
func (l *link) awaitGreeting(p *peer) (greeted bool, err error) {
	var m hostMessage
	received := make(chan error, 1)
	go func() { received <- p.receive(&m) }()
	defer Announce(l.Say, "waiting up to %s for the process that has the cache", l.Timeout)()
	limit := time.NewTimer(max(l.Timeout, dialWithin))
	defer limit.Stop()
	for {
		select {
		case err := <-received:
			if err == nil {
				l.server = m.Server
			}
			return err == nil, nil
		case <-limit.C:
			return false, fmt.Errorf("the process that has the cache has not answered within %s; is it stopped?", l.Timeout)
		case <-time.After(10 * lookEvery):
			if err := l.replaceMissingServer(p); err != nil {
				return false, err
			}
		}
	}
}

func (l *link) replaceMissingServer(p *peer) error {
	if l.held == nil {
		return nil
	}
	lock, err := bind(l.Socket + "-lock")
	if lock == nil {
		return err
	}
	defer lock.Close()
	if err = l.launchSuccessor(lock); err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		p.send(taskMessage{Starter: true, Progress: l.mu.progress})
	}
	return err
}
