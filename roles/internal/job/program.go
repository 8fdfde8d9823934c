package job

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// program is the user's process.
//
// With a terminal it stays in the task's process group, so that job control and its input work as without goosefs run. Otherwise it leads a
// group of its own: then a signal to the task's group reaches it once, and the server can end its children if the task is killed.
type program struct {
	process *os.Process
	group   int // 0: that of the task
	exited  chan int
}

func startProgram(args, environ []string) (*program, error) {
	hasTerminal, _ := terminal()
	cmd := exec.Command(args[0], args[1:]...)
	if errors.Is(cmd.Err, exec.ErrDot) { // the user's PATH counts, as in a shell
		cmd.Err = nil
	}
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = environ, os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !hasTerminal, Pdeathsig: syscall.SIGKILL}
	p, started := &program{exited: make(chan int, 1)}, make(chan error)
	go func() {
		runtime.LockOSThread() // Pdeathsig comes when the thread ends that has started the process
		err := cmd.Start()
		if started <- err; err == nil {
			cmd.Wait()
			p.exited <- exitCode(cmd.ProcessState)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	if p.process = cmd.Process; !hasTerminal {
		p.group = cmd.Process.Pid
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
func (p *program) forward(s syscall.Signal) {
	_, foreground := terminal()
	if s != syscall.SIGPIPE && !(foreground && (s == syscall.SIGINT || s == syscall.SIGQUIT)) {
		p.process.Signal(s)
	}
}

// terminateGroup asks the processes that the program has left to end.
func (p *program) terminateGroup() {
	if p.group != 0 {
		syscall.Kill(-p.group, syscall.SIGTERM)
	}
}

func exitCode(state *os.ProcessState) int {
	if state == nil {
		return Failed
	}
	if status := state.Sys().(syscall.WaitStatus); status.Signaled() {
		return signaled + int(status.Signal())
	}
	return state.ExitCode()
}

// startFailure returns the exit code for a program that could not be started.
func startFailure(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return notFound
	}
	return cannotExecute
}
