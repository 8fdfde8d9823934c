package run

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"syscall"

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
