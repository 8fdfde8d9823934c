package job

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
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

// maxServers is how often a task looks for a server. It finds one that is ending when a job runs goosefs run several times in a row.
const maxServers = 5

var errServerGone = errors.New("the process that had the cache has died")

// Task is one goosefs run.
type Task struct {
	Placement
	Name    string   // tells apart the servers of one job on one host
	Program []string // with its arguments
	Environ []string // of the program
	Say     func(format string, args ...any)
	// StartServer starts a process that calls [Serve] with the listener.
	StartServer func(listener *os.File) (*exec.Cmd, error)
}

// session is a task's connection to its server.
type session struct {
	*peer
	messages <-chan hostMessage // closed with the connection
	started  *exec.Cmd          // the server, if this task has started it
	signals  <-chan os.Signal
	say      func(format string, args ...any)
	stopping bool // a signal has asked the program to end
}

// Run runs the program beside the host's cache, and returns the exit code. An error explains a code that is not the program's.
func (t Task) Run() (code int, err error) {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // by nohup, which the program then inherits
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	socket := fmt.Sprintf("@goosefs-run-%d-%s", os.Geteuid(), digest(fmt.Sprint(cmp.Or(t.Job, rand.Text()), "\x00", t.Host, "\x00", t.Name)))
	for range maxServers {
		s, err := t.connect(socket)
		if err != nil {
			return Failed, err
		}
		defer s.Close()
		s.signals, s.say = signals, t.Say
		m, stop := s.await(asksToEnd)
		switch {
		case stop != 0:
			return signaled + int(stop), nil
		case m.Ready:
			return s.run(t.Program, slices.Concat(m.S3.environment(t.Environ), m.Environ))
		case m.End:
			return Failed, s.end(m)
		case s.started != nil:
			return Failed, fmt.Errorf("%w (%v)", errServerGone, s.started.Wait())
		}
	}
	return Failed, errServerGone
}

// connect connects to the host's server. The task that can bind the socket starts it. An abstract socket ends with its process, so none is
// ever stale.
func (t Task) connect(socket string) (*session, error) {
	for end := time.Now().Add(dialWithin); ; time.Sleep(10 * time.Millisecond) {
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: socket})
		if err == nil {
			defer listener.Close()
		} else if !errors.Is(err, syscall.EADDRINUSE) {
			return nil, err
		}
		conn, err := net.Dial("unix", socket)
		if err != nil && listener == nil && time.Now().Before(end) { // the server has just ended, or its socket does not listen yet
			continue
		}
		if err != nil {
			return nil, err
		}
		s, err := t.open(conn, listener)
		if err != nil {
			conn.Close()
		}
		return s, err
	}
}

// open begins a session, and starts the server if listener is not nil.
func (t Task) open(conn net.Conn, listener *net.UnixListener) (*session, error) {
	if err := checkOwner(conn); err != nil {
		return nil, err
	}
	messages := make(chan hostMessage)
	s := &session{peer: newPeer(conn), messages: messages}
	s.send(taskMessage{Task: t.Task}) // a failure shows as the end of the messages
	if listener != nil {
		file, err := listener.File()
		if err != nil {
			return nil, err
		}
		defer file.Close()
		if s.started, err = t.StartServer(file); err != nil {
			return nil, err
		}
	}
	go func() {
		defer close(messages)
		for {
			var m hostMessage
			if s.receive(&m) != nil {
				return
			}
			messages <- m
		}
	}()
	return s, nil
}

func asksToEnd(s syscall.Signal) bool {
	return s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGHUP || s == syscall.SIGQUIT
}

// await returns the next message that is not for the user, or the first signal that interrupts. Both are zero if the server is gone.
func (s *session) await(interrupts func(syscall.Signal) bool) (hostMessage, syscall.Signal) {
	for {
		select {
		case m := <-s.messages:
			if m.Say == "" {
				return m, 0
			}
			s.say("%s", m.Say)
		case which := <-s.signals:
			if which := which.(syscall.Signal); interrupts(which) {
				return hostMessage{}, which
			}
		}
	}
}

// run runs the program, and waits until its writes are stored.
func (s *session) run(args, environ []string) (code int, err error) {
	p, err := startProgram(args, environ)
	if err != nil {
		code = startFailure(err)
	} else {
		s.send(taskMessage{Group: p.group})
		code = s.follow(p)
	}
	s.send(taskMessage{Done: true})
	interrupted := false
	m, stop := s.await(func(which syscall.Signal) bool { // launchers repeat SIGTERM, and then wait: only the user gives up
		s.note(which)
		if which != syscall.SIGINT || interrupted {
			return which == syscall.SIGINT
		}
		s.say("waiting until all is stored; press Ctrl-C again to leave that to the next run")
		interrupted = true
		return false
	})
	switch {
	case stop != 0:
		return Failed, errors.Join(err, errors.New("interrupted; the next run stores what is pending"))
	case !m.End:
		return Failed, errors.Join(err, fmt.Errorf("%w; the next run stores what is pending", errServerGone))
	}
	if failure := s.end(m); failure != nil {
		return Failed, errors.Join(err, failure)
	}
	return code, err
}

// follow passes signals to the program and messages to the user, and returns the program's exit code.
func (s *session) follow(p *program) int {
	for messages := s.messages; ; {
		select {
		case code := <-p.exited:
			if s.stopping {
				p.terminateGroup() // its children would keep files open, and the time is short
			}
			return code
		case which := <-s.signals:
			p.forward(which.(syscall.Signal))
			s.note(which.(syscall.Signal))
		case m, open := <-messages:
			if !open {
				s.say("%v", errServerGone)
				messages = nil
			} else if m.Say != "" {
				s.say("%s", m.Say)
			}
		}
	}
}

// note tells the server of a signal that asks the job to end.
func (s *session) note(which syscall.Signal) {
	if asksToEnd(which) {
		s.stopping = true
		s.send(taskMessage{Stopping: true})
	}
}

// end waits until the server has let the task go, and returns its result.
func (s *session) end(m hostMessage) error {
	for range s.messages {
	}
	if m.Last && s.started != nil {
		s.started.Wait()
	}
	return errorOf(m.Failure)
}
