package mount

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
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

const passed = 3 // the descriptor of the first file

// StartInBackground starts goosefs with args in a session of its own, which does not depend on the caller's terminal or descriptors. The
// process gets the request on its standard input, since every user can read arguments, and the files as its descriptors from 3 on. The caller
// closes the files, and waits for the process.
func StartInBackground(args []string, request any, files ...*os.File) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var encoded bytes.Buffer
	encoder := gob.NewEncoder(&encoded)
	if err := errors.Join(encoder.Encode(request), encoder.Encode(len(files))); err != nil {
		return nil, err
	}
	cmd := exec.Command(program)
	cmd.Args, cmd.Dir, cmd.Stdin = append([]string{"goosefs"}, args...), "/", &encoded
	cmd.ExtraFiles, cmd.SysProcAttr = files, &syscall.SysProcAttr{Setsid: true}
	return cmd, cmd.Start()
}

// StartedInBackground reads the request, and returns the files. The first has fileType, such as S_IFIFO. ok is false unless [StartInBackground] started this process.
func StartedInBackground(request any, fileType uint32) (files []*os.File, ok bool) {
	var st syscall.Stat_t
	var count int
	decoder := gob.NewDecoder(os.Stdin)
	if syscall.Fstat(passed, &st) != nil || st.Mode&syscall.S_IFMT != fileType || decoder.Decode(request) != nil || decoder.Decode(&count) != nil {
		return nil, false
	}
	for fd := passed; fd < passed+count; fd++ {
		syscall.CloseOnExec(fd)
		files = append(files, os.NewFile(uintptr(fd), "starter"))
	}
	closeInherited()
	return files, count > 0
}

// closeInherited closes the descriptors that the user's shell or script has passed on. Whoever reads such a pipe, or waits for such a
// lock, would wait until this process ends. Go opens its own with close-on-exec.
func closeInherited() {
	open, _ := os.ReadDir("/proc/self/fd")
	for _, e := range open {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd > passed {
			if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
				unix.Close(fd)
			}
		}
	}
}
