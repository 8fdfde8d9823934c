// Mimic runs a command to which this kernel offers only the abilities of Linux 4.18:
//
//	mimic COMMAND [ARGUMENT...]
//
// A seccomp filter answers all later system calls with ENOSYS, and hands the read of FUSE_INIT to this process, which cuts the request
// down to version 7.27 of the protocol. All else inside the kernel stays new. It needs root and Linux 5.19.
package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"unsafe"

	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: mimic COMMAND [ARGUMENT...]")
	}
	runtime.LockOSThread() // only this thread gets the filter, and the command inherits it
	listener, err := installFilter()
	if err != nil {
		log.Fatal("mimic: seccomp: ", err)
	}
	go supervise(listener)
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "GOOSEFS_TEST_OLD_KERNEL=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); cmd.ProcessState == nil {
		log.Fatal("mimic: ", err)
	}
	os.Exit(cmd.ProcessState.ExitCode())
}

func installFilter() (listener uintptr, err error) {
	const (
		load, atLeast, equal = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JGE, unix.BPF_JMP | unix.BPF_JEQ
		number, third        = 0, 32 // in seccomp_data
	)
	rules := []unix.SockFilter{
		{Code: load, K: number},
		{Code: atLeast, K: unix.SYS_PIDFD_SEND_SIGNAL, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: equal, K: unix.SYS_READ, Jf: 3},
		{Code: load, K: third},
		{Code: equal, K: host.FuseInitBuffer, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(rules)), Filter: &rules[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return listener, nil
}

// call is seccomp_notif of linux/seccomp.h.
type call struct {
	ID     uint64
	Thread uint32
	_      [20]byte
	Args   [6]uint64
}

// answer is seccomp_notif_resp.
type answer struct {
	ID    uint64
	Value int64
	Error int32
	Flags uint32
}

func supervise(listener uintptr) {
	for {
		var c call
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&c))); errno != 0 {
			continue // a signal has interrupted this process or the caller
		}
		a := answer{ID: c.ID}
		if file, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", c.Thread, c.Args[0])); file != "/dev/fuse" {
			a.Flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
		} else if n, err := readOldInit(c); err != nil {
			log.Print("mimic: ", err)
			a.Error = -int32(unix.EIO)
		} else {
			a.Value = int64(n)
		}
		for errno := unix.EINTR; errno == unix.EINTR; {
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&a)))
		}
	}
}

// readOldInit carries out the caller's read.
func readOldInit(c call) (int, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Thread))
	_, rest, _ := strings.Cut(string(status), "\nTgid:")
	var pid int
	if _, unread := fmt.Sscan(rest, &pid); unread != nil {
		return 0, errors.Join(err, unread)
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(process)
	device, err := unix.PidfdGetfd(process, int(c.Args[0]), 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(device)
	request, err := host.ReadFuseInit(device)
	if err != nil {
		return 0, err
	}
	const length, minorAt, flagsAt = 56, 44, 52
	order := binary.NativeEndian
	order.PutUint32(request, length)
	order.PutUint32(request[minorAt:], 27)
	order.PutUint32(request[flagsAt:], order.Uint32(request[flagsAt:])&(1<<22-1))
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	defer memory.Close()
	return memory.WriteAt(request[:length], int64(c.Args[1]))
}
