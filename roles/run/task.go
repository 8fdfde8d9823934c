package run

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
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
