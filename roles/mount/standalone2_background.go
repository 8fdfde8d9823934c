package mount

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"

	"goosefs/fuse"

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
// then goes to w. SIGINT and SIGTERM end it.
func Start(r Request, w io.Writer) error {
	hear, talk, err := os.Pipe()
	if err != nil {
		return err
	}
	defer hear.Close()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer close(signals)
	defer signal.Stop(signals)
	files := []*os.File{talk}
	if fd, handed := fuse.Descriptor(r.Point); handed {
		files = append(files, os.NewFile(uintptr(fd), r.Point))
	}
	server, err := StartInBackground([]string{ServeCommand, r.Shown(), r.Point}, r, files...)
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
	files, ok := StartedInBackground(&r, syscall.S_IFIFO)
	if !ok {
		return r, nil, fmt.Errorf("goosefs mount runs this by itself; to mount, run: goosefs mount SOURCE MOUNTPOINT")
	}
	if len(files) > 1 { // the connection of a helper's mount
		fd, err := unix.FcntlInt(files[1].Fd(), unix.F_DUPFD_CLOEXEC, 0)
		if err = errors.Join(err, files[1].Close()); err != nil {
			return r, nil, err
		}
		r.Point = "/dev/fd/" + strconv.Itoa(fd)
	}
	return r, &Starter{talk: files[0]}, nil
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
