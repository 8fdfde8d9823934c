package run

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// Program is the user's command, and how to run it.
type Program struct {
	Args, Environ []string
	Dir           string // empty: the task's
	Writes        Target // nil: it cannot write
	Ended         func() // called before the server learns of its end; may be nil
}

// Target is where a program writes.
type Target interface {
	// Using returns those of the processes that use it, and Writing those that are seen to write.
	Using(proc.ProcessTable) proc.ProcessTable
	Writing(proc.ProcessTable) proc.ProcessTable
}

// MountPoint is the [Target] of a program with a mount.
type MountPoint string

// Using implements [Target].
func (m MountPoint) Using(t proc.ProcessTable) proc.ProcessTable { return t.Using(string(m)) }

// Writing implements [Target].
func (m MountPoint) Writing(t proc.ProcessTable) proc.ProcessTable { return t.Writing(string(m)) }

// process is a program that runs.
//
// With a terminal it stays in the task's process group, so that job control and its input work as without goosefs run. Otherwise it leads a
// group of its own: then a signal to the task's group reaches it once, and the server can end its children if the task is killed.
type process struct {
	*os.Process
	group       int // 0: that of the task
	exited      chan Result
	stopReaping func()
}

// start calls reportGroup if the program leads a group. Until then its children would outlive a killed task, so the call waits for no
// other thread.
func (plan Program) start(reportGroup func(id int)) (*process, error) {
	hasTerminal, _ := terminal()
	cmd := exec.Command(plan.Args[0], plan.Args[1:]...)
	if errors.Is(cmd.Err, exec.ErrDot) { // the user's PATH counts, as in a shell
		cmd.Err = nil
	}
	cmd.Dir, cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = plan.Dir, plan.Environ, os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !hasTerminal, Pdeathsig: syscall.SIGKILL}
	if plan.Writes != nil {
		adoptOrphans()
	}
	p, started := &process{exited: make(chan Result, 1), stopReaping: func() {}}, make(chan error)
	go func() {
		runtime.LockOSThread() // Pdeathsig comes when the thread ends that has started the process
		err := cmd.Start()
		if err == nil && !hasTerminal {
			p.group = cmd.Process.Pid
			reportGroup(p.group)
		}
		if started <- err; err == nil {
			cmd.Wait()
			p.exited <- resultOf(cmd.ProcessState)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	p.Process = cmd.Process
	if plan.Writes != nil {
		p.stopReaping = reapOrphans(p.Pid)
	}
	return p, nil
}

// terminal reports whether this process has a controlling terminal, and whether it is in the foreground there.
func terminal() (has, foreground bool) {
	tty, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, false
	}
	defer unix.Close(tty)
	group, err := unix.IoctlGetUint32(tty, unix.TIOCGPGRP)
	return true, err == nil && int(group) == unix.Getpgrp()
}

// forward passes a signal on, unless it is the task's own, or the terminal has sent it to the program, too.
func (p *process) forward(s syscall.Signal) {
	_, foreground := terminal()
	if s != syscall.SIGPIPE && !(foreground && (s == syscall.SIGINT || s == syscall.SIGQUIT)) {
		p.Signal(s)
	}
}

// terminateGroup asks the processes that the program has left to end.
func (p *process) terminateGroup() {
	if p.group != 0 {
		syscall.Kill(-p.group, syscall.SIGTERM)
	}
}

func resultOf(state *os.ProcessState) Result {
	if state == nil {
		return Result{Code: Failed, Err: errors.New("cannot tell how the program has ended")}
	}
	if status := state.Sys().(syscall.WaitStatus); status.Signaled() {
		return Result{Code: signaled + int(status.Signal()), Interrupted: status.Signal() == syscall.SIGINT}
	}
	return Result{Code: state.ExitCode()}
}

// startFailure returns the exit code for a program that could not be started.
func startFailure(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return notFound
	}
	return cannotExecute
}

const (
	idleWithin      = 10 * time.Second // for leftovers that do not use the cache
	terminateWithin = 2 * time.Second  // between SIGTERM and SIGKILL, and after that
	scanEvery       = 100 * time.Millisecond
	reapEvery       = time.Second // at most
)

// adoptOrphans makes this process the parent of each descendant whose own parent ends. So none escapes [leftovers], whichever session it
// enters. Kernels without that ability leave it to the check of the covered folder.
func adoptOrphans() { unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// reapOrphans waits for the children that end, but for the program, until stop is called. It may take the exit code of a server.
func reapOrphans(program int) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	go func() {
		defer signal.Stop(ended)
		for {
			for _, p := range proc.Processes() {
				if p.Zombie && p.Parent == os.Getpid() && p.PID != program {
					syscall.Wait4(p.PID, nil, syscall.WNOHANG, nil)
				}
			}
			time.Sleep(reapEvery)
			select {
			case <-ended:
			case <-ctx.Done():
				return
			}
		}
	}()
	return stop
}

// leftovers returns the processes that the program has left behind. goosefs's own servers end by themselves.
func leftovers() proc.ProcessTable {
	return proc.Processes().Descendants(os.Getpid(), proc.Process.IsServer)
}

// endLeftovers waits for the processes that the program has left behind, and then ends them: after the run they would write into the folder
// that a mount has covered. It fails if one was still at work.
func (r *run) endLeftovers(target Target, patience time.Duration, result *Result) error {
	succeeded := result.Code == 0
	atWork := func(left proc.ProcessTable) proc.ProcessTable {
		if succeeded && !r.stopping {
			return target.Using(left)
		}
		return target.Writing(left)
	}
	if !succeeded { // a launcher may be waiting to restart the job
		patience = min(patience, idleWithin)
	}
	left := r.awaitLeftovers(atWork, patience, result)
	if len(left) == 0 {
		return nil
	}
	cut := atWork(left)
	if !r.stopping {
		r.Say("warning: ending processes that the program has left behind: %s", left)
	}
	if signalLeftovers(syscall.SIGTERM); r.stopping { // they were to end, as the program was
		cut = atWork(leftovers())
	}
	if signalLeftovers(syscall.SIGKILL); len(cut) > 0 {
		return fmt.Errorf("processes that the program has left behind still used the cache, so their writes may be incomplete: %s", cut)
	}
	return nil
}

// awaitLeftovers returns those that do not end in time. They get [idleWithin] from the end of a program that has succeeded, and again from each
// moment at which one is seen at work, but no more than patience in all. After a signal to stop they get nothing.
func (r *run) awaitLeftovers(atWork func(proc.ProcessTable) proc.ProcessTable, patience time.Duration, result *Result) proc.ProcessTable {
	began := time.Now()
	until, said := began, false
	if result.Code == 0 {
		until = began.Add(idleWithin)
	}
	for {
		left := leftovers()
		if len(atWork(left)) > 0 {
			until = time.Now().Add(idleWithin)
		}
		if len(left) == 0 || r.stopping || time.Now().After(until) || time.Since(began) > patience {
			return left
		}
		if !said && time.Since(began) > time.Second {
			r.Say("waiting %s for processes that the program has left behind, and up to %s while they use the cache: %s", min(idleWithin, patience), patience, left)
			said = true
		}
		select {
		case which := <-r.signals:
			r.note(which.(syscall.Signal))
			result.Interrupted = result.Interrupted || which == syscall.SIGINT
		case <-time.After(scanEvery):
		}
	}
}

// signalLeftovers sends a signal to each once, also to those that start meanwhile, and waits a moment for their end.
func signalLeftovers(which syscall.Signal) {
	var sent []int
	for end := time.Now().Add(terminateWithin); time.Now().Before(end); time.Sleep(lookEvery) {
		left := leftovers()
		if len(left) == 0 {
			return
		}
		for _, p := range left {
			if !slices.Contains(sent, p.PID) {
				sent = append(sent, p.PID)
				syscall.Kill(p.PID, which)
			}
		}
	}
}

// AwaitWriters waits up to patience until no process has a file of a mount open for writing. It is for processes that no program has
// started, such as the other end of a pipe.
func AwaitWriters(ctx context.Context, point string, patience time.Duration, say func(string, ...any)) {
	writing := proc.Processes().Writing(point)
	defer Announce(say, "waiting up to %s for processes that are writing in %s: %s", patience, point, writing)()
	for end := time.Now().Add(patience); len(writing) > 0 && time.Now().Before(end) && ctx.Err() == nil; writing = writing.Writing(point) {
		time.Sleep(scanEvery)
	}
}
