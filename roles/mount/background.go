package mount

import (
	"bytes"
	"encoding/gob"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// FORMERLY Package background starts this program again as a process that does not depend on the caller's terminal or descriptors. The process gets a
// request on its standard input, since every user can read arguments, and files as its descriptors from 3 on.

const passed = 3 // the descriptor of the first file

// StartInBackground starts goosefs with args in a session of its own. The caller closes the files, and waits for the process.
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
