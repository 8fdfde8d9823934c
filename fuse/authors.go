package fuse

import (
	"cmp"
	"context"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// authorCaller is what a request of the kernel says about its sender.
type authorCaller struct {
	Thread uint32 // 0 outside the mount's PID namespace, as in a pod
	Table  uint64 // identifies the table of descriptors: FUSE's lock owner. 0 if the request has none
}

// maxAuthors bounds the memory of a log that short-lived processes write for months.
const maxAuthors = 4096

// authorSet holds the authors of one open file description, and decides which close publishes the file. If it does not know them all,
// every close counts. The zero value is empty, and a nil set stays so. It is safe for concurrent use.
//
// The kernel reports the close of every copy of a descriptor. A child process closes its copies when it starts a program or exits, which
// may be in the middle of its parent's checkpoint. So a close counts only in a process that has opened the file, or has changed it.
//
// Such a close need not be the end of the file either. A shell closes a copy before it starts COMMAND > FILE, and each command of a script
// closes another. Only the first close is taken for the last one, if the process that has opened the file makes it after a change.
type authorSet struct {
	mu         sync.Mutex
	callers    map[authorCaller]authorCaller // their processes. Each has one field: a thread, the first thread of its process, or a table
	incomplete bool

	opener          authorCaller // its process; zero: not known
	changed, closed bool
}

// Open records the caller that opens the file. It is called first.
func (s *authorSet) Open(c authorCaller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opener = s.addLocked(c)
}

// Close records the close of an author, and reports whether it can be taken for the last one.
func (s *authorSet) Close(c authorCaller) (last bool) {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	last, s.closed = s.changed && !s.closed && (s.opener == authorCaller{} || s.opener == s.processLocked(c)), true
	return last
}

// Private reports whether the caller's process has opened the file, as far as that is known, and has closed no copy of its descriptor.
func (s *authorSet) Private(c authorCaller) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.closed && (s.opener == authorCaller{} || s.opener == s.processLocked(c))
}

// Add records a caller that changes the file.
func (s *authorSet) Add(c authorCaller) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = true
	s.addLocked(c)
}

// addLocked returns the caller's process.
func (s *authorSet) addLocked(c authorCaller) authorCaller {
	if c.Thread != 0 {
		c.Table = 0
	}
	process, known := s.callers[c]
	if s.incomplete || known {
		return process
	}
	process = c.process() // now: the thread may end before the close
	if s.incomplete = process == (authorCaller{}) || len(s.callers) >= maxAuthors; s.incomplete {
		s.callers = nil
		return process
	}
	if s.callers == nil {
		s.callers = map[authorCaller]authorCaller{}
	}
	s.callers[c], s.callers[process] = process, process
	return process
}

// Excludes reports whether a caller is known to be no author.
func (s *authorSet) Excludes(c authorCaller) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.callers) == 0 {
		return false
	}
	process := s.processLocked(c)
	return process != authorCaller{} && s.callers[process] != process
}

func (s *authorSet) processLocked(c authorCaller) authorCaller {
	if process, known := s.callers[authorCaller{Thread: c.Thread}]; known {
		return process
	}
	return c.process()
}

// process returns what all threads of the caller's process have in common, or the zero value if that is unknown.
func (c authorCaller) process() authorCaller {
	if c.Thread == 0 {
		return c
	}
	thread := int(c.Thread)
	if belongs(thread, thread) {
		return authorCaller{Thread: c.Thread}
	}
	status, _ := os.ReadFile("/proc/" + strconv.Itoa(thread) + "/status")
	_, rest, _ := strings.Cut(string(status), "\nTgid:\t")
	digits, _, _ := strings.Cut(rest, "\n")
	if process, err := strconv.Atoi(digits); err == nil && belongs(thread, process) { // /proc may be of another namespace
		return authorCaller{Thread: uint32(process)}
	}
	return authorCaller{}
}

// belongs reports whether a thread is of a process. Signal 0 is not delivered.
func belongs(thread, process int) bool {
	err := unix.Tgkill(process, thread, 0)
	return err == nil || err == unix.EPERM
}

// The kernel sends FLUSH for each descriptor that is closed, also for the copies of a child process. Only RELEASE says that none is left,
// and close does not wait for its answer. So for the rare change that needs the last close, the mount looks at the processes of its host.

// lastCloseWait bounds that look by default. A process may hold it up, and itself wait for the mount.
const lastCloseWait = 2 * time.Second

// isLastClose says whether it is sure that no descriptor is left that can write to the file. The closed one is gone already.
func (n draftNode) isLastClose(thread uint32) bool {
	dev, wait := proc.RecordedDevice(n.m.nodes.file), cmp.Or(n.m.opts.LastCloseWait, lastCloseWait)
	return dev != "" && provenWithin(wait, func() bool { return proc.Sees(thread) && !proc.MayBeWritten(dev, n.ino()) })
}

// hasOtherWriter reports whether a descriptor is found that may write to the file.
func (n draftNode) hasOtherWriter() bool {
	dev, wait := proc.RecordedDevice(n.m.nodes.file), cmp.Or(n.m.opts.LastCloseWait, lastCloseWait)
	return dev != "" && provenWithin(wait, func() bool { return proc.MayBeWritten(dev, n.ino()) })
}

// provenWithin is false if the answer takes too long.
func provenWithin(wait time.Duration, is func() bool) bool {
	var proven atomic.Bool
	runFor(context.Background(), wait, func() { proven.Store(is()) })
	return proven.Load()
}
