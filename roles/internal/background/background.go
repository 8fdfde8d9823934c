// Package background starts this program again as a process that does not depend on the caller's terminal or descriptors. The process gets a
// request on its standard input, since every user can read arguments, and one file as its descriptor 3.
package background

import (
	"bytes"
	"encoding/gob"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

const passed = 3 // the descriptor of the file

// Start starts goosefs with args in a session of its own. The caller closes file, and waits for the process.
func Start(args []string, request any, file *os.File) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(request); err != nil {
		return nil, err
	}
	cmd := exec.Command(program)
	cmd.Args, cmd.Dir, cmd.Stdin = append([]string{"goosefs"}, args...), "/", &encoded
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{file}, &syscall.SysProcAttr{Setsid: true}
	return cmd, cmd.Start()
}

// Started reads the request, and returns the file, whose type is fileType, such as S_IFIFO. ok is false unless [Start] started this process.
func Started(request any, fileType uint32) (file *os.File, ok bool) {
	var st syscall.Stat_t
	if syscall.Fstat(passed, &st) != nil || st.Mode&syscall.S_IFMT != fileType || gob.NewDecoder(os.Stdin).Decode(request) != nil {
		return nil, false
	}
	syscall.CloseOnExec(passed)
	closeInherited()
	return os.NewFile(passed, "starter"), true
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
