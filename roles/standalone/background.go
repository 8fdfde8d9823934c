package standalone

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// ServeCommand is the command of the process that [Start] starts.
const ServeCommand = "serve-source"

// isReady ends what that process says, on its descriptor 3. All before it is for the user.
const isReady = "\x00"

// reported is the error of a mount that did not start, and has said why.
type reported struct{}

func (reported) Error() string { return "" }

// Start starts the process that serves a request, in a session of its own, and returns when the mount is ready. What the process says until
// then goes to w. The request is not in its arguments, which every user can read. SIGINT and SIGTERM end it.
func Start(r Request, w io.Writer) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	var request bytes.Buffer
	if err := gob.NewEncoder(&request).Encode(r); err != nil {
		return err
	}
	hear, talk, err := os.Pipe()
	if err != nil {
		return err
	}
	defer hear.Close()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer close(signals)
	defer signal.Stop(signals)
	server := exec.Command(program)
	server.Args, server.Dir, server.Stdin = []string{"goosefs", ServeCommand, r.Shown(), r.Point}, "/", &request
	server.ExtraFiles, server.SysProcAttr = []*os.File{talk}, &syscall.SysProcAttr{Setsid: true}
	err = server.Start()
	talk.Close()
	if err != nil {
		return err
	}
	go func() {
		for range signals {
			server.Process.Signal(syscall.SIGTERM)
		}
	}()
	for lines := bufio.NewScanner(hear); lines.Scan(); {
		if lines.Text() == isReady {
			return nil
		}
		fmt.Fprintln(w, lines.Text())
	}
	if err := server.Wait(); server.ProcessState.ExitCode() != 1 {
		return fmt.Errorf("the process that was to serve %s has ended (%v); --foreground shows its log", r.Point, err)
	}
	return reported{}
}

// Starter is the other end of [Start]. What is written to it reaches the user until Ready is called.
type Starter struct {
	talk  *os.File
	ready sync.Once
}

// Started gives the request to a process that [Start] has started.
func Started() (Request, *Starter, error) {
	var r Request
	var talk syscall.Stat_t
	if syscall.Fstat(3, &talk) != nil || talk.Mode&syscall.S_IFMT != syscall.S_IFIFO || gob.NewDecoder(os.Stdin).Decode(&r) != nil {
		return r, nil, fmt.Errorf("goosefs mount runs this by itself; to mount, run: goosefs mount SOURCE MOUNTPOINT")
	}
	syscall.CloseOnExec(3)
	closeInherited()
	return r, &Starter{talk: os.NewFile(3, "starter")}, nil
}

// closeInherited closes the descriptors that the user's shell or script has passed on. Whoever reads such a pipe, or waits for such a
// lock, would wait until the mount ends. Go opens its own with close-on-exec.
func closeInherited() {
	open, _ := os.ReadDir("/proc/self/fd")
	for _, e := range open {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd > 3 {
			if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
				unix.Close(fd)
			}
		}
	}
}

// Write never fails: the user may be gone.
func (s *Starter) Write(p []byte) (int, error) {
	s.talk.Write(p)
	return len(p), nil
}

// Ready lets Start return.
func (s *Starter) Ready() {
	s.ready.Do(func() {
		fmt.Fprintln(s, isReady)
		s.talk.Close()
	})
}
