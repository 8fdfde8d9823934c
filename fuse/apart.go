package fuse

import (
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// idleFor is how long a thread waits for another call.
const idleFor = 10 * time.Second

// apartThreads runs system calls on threads that do not share the descriptors of their process, one for each call that is under way.
// It is safe for concurrent use.
//
// A mount's own thread may wait in the kernel for an answer of that mount, and SIGKILL does not end such a wait. A table of descriptors is
// closed only when its last thread has exited. So with the usual table that thread would keep /dev/fuse open, and all programs that use the
// mount would hang with it. With a table of its own, the death of the other threads closes /dev/fuse, and the kernel fails the request.
type apartThreads struct {
	passed int   // the descriptor that the calls get; -1: none
	kept   []int // ascending; nil: the threads share the process's table
	calls  chan func(fd int)
	closed chan struct{}
}

// newApartThreads returns threads that have a copy of one descriptor, or none if that is -1. It must stay open until [apartThreads.Close].
// Before Linux 5.9, and where a filter forbids close_range or pidfd_getfd, they share the table all the same.
//
// Each new thread closes copies of the process's first descriptors, which flushes those files. A process that writes through a mount of
// its own must use [newSharingThreads].
func newApartThreads(passed int) *apartThreads {
	t := newSharingThreads(passed)
	fd, err := fetch(passed)
	if err == nil {
		t.kept = runtimeDescriptors()
	}
	if fd >= 0 {
		unix.Close(fd)
	}
	return t
}

// newSharingThreads is [newApartThreads] for threads that share the table.
func newSharingThreads(passed int) *apartThreads {
	return &apartThreads{passed: passed, calls: make(chan func(int)), closed: make(chan struct{})}
}

// Close lets the threads end, each after its call.
func (t *apartThreads) Close() { close(t.closed) }

// Do returns when call has. That must use no descriptor but the one that it gets, and those that it opens itself: so it must not log.
func (t *apartThreads) Do(call func(fd int)) {
	done := make(chan struct{})
	run := func(fd int) {
		defer close(done)
		call(fd)
	}
	select {
	case t.calls <- run:
	default:
		go t.serve(run)
	}
	<-done
}

// serve is the life of a thread. The runtime ends one that is still locked when its goroutine returns, and starts no thread from it.
func (t *apartThreads) serve(call func(fd int)) {
	runtime.LockOSThread()
	if !dispensable() { // while it is locked, the next try gets another
		defer runtime.UnlockOSThread()
		t.Do(call)
		return
	}
	fd := t.leaveTable()
	for idle := time.NewTimer(idleFor); ; idle.Reset(idleFor) {
		call(fd)
		select {
		case call = <-t.calls:
		case <-idle.C:
			return
		case <-t.closed:
			return
		}
	}
}

// dispensable reports whether this thread may leave the table, and end. /proc/self/fd shows the table of the first thread, and a child process
// may get a signal when the thread ends that has started it.
func dispensable() bool {
	const anyChild = unix.WEXITED | unix.WNOHANG | unix.WNOWAIT | unix.WNOTHREAD
	return unix.Gettid() != unix.Getpid() && unix.Waitid(unix.P_ALL, 0, new(unix.Siginfo), anyChild, nil) != nil
}

// leaveTable gives the thread its own table, and returns the passed descriptor.
func (t *apartThreads) leaveTable() int {
	if t.kept == nil {
		return t.passed
	}
	last := t.kept[len(t.kept)-1]
	if unix.CloseRange(uint(last+1), math.MaxUint32, unix.CLOSE_RANGE_UNSHARE) != nil {
		return t.passed
	}
	for fd := range last {
		if !slices.Contains(t.kept, fd) {
			unix.Close(fd)
		}
	}
	select {
	case <-t.closed: // the number may mean another file by now
		return -1
	default:
		fd, _ := fetch(t.passed)
		return fd
	}
}

// fetch copies a descriptor of the process into the table of this thread. It returns -1 for -1, and with an error.
func fetch(fd int) (int, error) {
	if fd < 0 {
		return -1, nil
	}
	self, err := unix.PidfdOpen(unix.Getpid(), 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(self)
	return unix.PidfdGetfd(self, fd, 0)
}

// runtimeDescriptors returns those that Go's runtime uses on any thread: standard error, and the two of its poller. It is nil if they are not found.
func runtimeDescriptors() []int {
	entries, _ := os.ReadDir("/proc/self/fd") // the poller is made at the first open, at the latest
	kept := []int{unix.Stderr}
	for _, e := range entries {
		if to, _ := os.Readlink("/proc/self/fd/" + e.Name()); to == "anon_inode:[eventpoll]" || to == "anon_inode:[eventfd]" {
			fd, _ := strconv.Atoi(e.Name())
			kept = append(kept, fd)
		}
	}
	if len(kept) < 3 {
		return nil
	}
	slices.Sort(kept)
	return kept
}
