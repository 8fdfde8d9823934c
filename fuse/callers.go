package fuse

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/retry"
	"goosefs/internal/wire"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// pollEvery is how often the caller of a waiting request is inspected. Most requests are answered before the first time.
	pollEvery = 200 * time.Millisecond

	// zombiePolls is how many polls for readahead share one read of the caller's state, which only a zombie needs. During an outage hundreds
	// of requests are polled.
	zombiePolls = 10

	// changeGrace is how long a change continues for a killed caller, so that its outcome is known unless the cluster or the source stalls.
	changeGrace = time.Second

	// hiddenGrace is how long a request continues after a signal that cannot be identified. It outlasts the default deadlines for a source
	// and for the masters, and keeps a killed program from waiting forever.
	hiddenGrace = 2 * time.Minute
)

// callerKind says how a request relates to its caller.
type callerKind int

const (
	callerQuery     callerKind = iota // the caller is blocked until the answer
	callerChange                      // the same, but its outcome is unknown if it is canceled
	callerPage                        // a read of one page into the page cache. The caller may be blocked, and would see an error
	callerReadahead                   // a read of several. The caller may leave. After an error the kernel asks again for each page that is needed
)

// callerRequest is a request of the kernel.
type callerRequest struct {
	Kind        callerKind
	Thread      uint32          // 0 if the caller is outside the PID namespace of the mount
	Interrupted <-chan struct{} // closed at the caller's first signal, or when the connection ends
}

// callerWatcher cancels those requests of one mount whose programs are killed, and no others. It also tells who a caller is.
// It is safe for concurrent use.
//
// The kernel interrupts a request once, for any signal, and does not say for which. The caller then stays blocked until the answer, even
// if it is killed. So from the interrupt on, the watcher polls the caller's pending signals.
//
// Readahead is never interrupted. Its caller can exit, but the kernel releases the file only after the answer. So that caller is polled
// from the start.
type callerWatcher struct {
	threads   threads
	connected func() bool
	foreign   atomic.Bool // a blocked caller did not exist, so the mount was made in another PID namespace, whose ids mean nothing here
}

// threads is [procfs], except in tests.
type threads interface {
	exists(thread uint32) bool
	state(thread uint32) state
}

// newCallerWatcher takes a function that reports whether the kernel still accepts answers.
func newCallerWatcher(connected func() bool) *callerWatcher {
	return &callerWatcher{threads: procfs{}, connected: connected}
}

// Watch returns a context that ends when nobody needs the answer to a request, or with stop, which must be called.
func (w *callerWatcher) Watch(r callerRequest) (ctx context.Context, stop func()) {
	if blocked := r.Kind == callerQuery || r.Kind == callerChange; blocked && r.Thread != 0 && !w.threads.exists(r.Thread) {
		w.foreign.Store(true)
	}
	ctx, cancel := context.WithCancel(context.Background())
	timer := time.AfterFunc(pollEvery, func() {
		defer cancel()
		w.wait(ctx, r)
	})
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// wait returns when a request is answered or is to be canceled.
func (w *callerWatcher) wait(ctx context.Context, r callerRequest) {
	var waited time.Duration // since the interrupt
	for poll := 1; ctx.Err() == nil; poll++ {
		select {
		case <-r.Interrupted:
			if !w.connected() || ends(r.Kind, w.state(r.Thread), waited) {
				return
			}
			waited += pollEvery
		default:
			if r.Kind == callerReadahead && (poll%zombiePolls == 0 || !w.threads.exists(r.Thread)) && w.state(r.Thread) == exited {
				return
			}
		}
		retry.Sleep(ctx, pollEvery)
	}
}

func (w *callerWatcher) state(thread uint32) state {
	if thread == 0 || w.foreign.Load() {
		return hidden
	}
	return w.threads.state(thread)
}

// ends reports whether a request is canceled that has waited so long since its interrupt.
func ends(kind callerKind, caller state, waited time.Duration) bool {
	switch caller {
	case callerAlive:
		return false
	case killed:
		return kind != callerChange || waited >= changeGrace
	}
	return waited >= hiddenGrace // a blocked thread cannot exit, so one that seems to have is hidden, too
}

// state is what has become of a thread.
type state int

const (
	hidden state = iota // it cannot be inspected
	callerAlive
	killed // a pending signal ends it as soon as its call returns
	exited
)

// procfs inspects the threads in the PID namespace of this process.
type procfs struct{}

// exists also finds the threads that the option hidepid hides.
func (procfs) exists(thread uint32) bool {
	_, err := unix.Getpgid(int(thread))
	return err != unix.ESRCH
}

func (p procfs) state(thread uint32) state {
	if !p.exists(thread) {
		return exited
	}
	return parseStatus(readStatus(thread))
}

// readStatus returns a thread's proc_pid_status(5). It is empty if the thread is hidden.
func readStatus(thread uint32) string {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return "" // /proc is missing, or belongs to another namespace
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	return string(status)
}

// fieldsOf splits a status into its values, by name.
func fieldsOf(status string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(status) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	return fields
}

// Blocked reports whether a caller is seen to wait for a lock in the kernel, and not for a processor.
func (w *callerWatcher) Blocked(thread uint32) bool {
	return !w.foreign.Load() && strings.Contains(readStatus(thread), "\nState:\tD")
}

// Sets of signals, as /proc shows them.
const (
	sigkill = 1 << (unix.SIGKILL - 1)

	// By default these are ignored, or stop the process.
	nonfatal = 1<<(unix.SIGCHLD-1) | 1<<(unix.SIGCONT-1) | 1<<(unix.SIGURG-1) | 1<<(unix.SIGWINCH-1) |
		1<<(unix.SIGSTOP-1) | 1<<(unix.SIGTSTP-1) | 1<<(unix.SIGTTIN-1) | 1<<(unix.SIGTTOU-1)
)

// parseStatus decides from a thread's proc_pid_status(5).
//
// The kernel turns most fatal signals into a SIGKILL for each thread, as it does when another thread exits the process or calls execve.
// It does not if the signal dumps core, or if an earlier signal is still pending. So the dispositions are needed.
func parseStatus(status string) state {
	fields, complete := fieldsOf(status), true
	signals := func(name string) uint64 {
		set, err := strconv.ParseUint(fields[name], 16, 64)
		complete = complete && err == nil
		return set
	}
	fatal := (signals("SigPnd") | signals("ShdPnd")) &^ (signals("SigBlk") | signals("SigIgn") | signals("SigCgt") | nonfatal)
	if fields["TracerPid"] != "0" {
		fatal &= sigkill // a debugger can suppress any other
	}
	switch {
	case strings.HasPrefix(fields["State"], "Z"), strings.HasPrefix(fields["State"], "X"):
		return exited
	case !complete:
		return hidden
	case fatal != 0:
		return killed
	}
	return callerAlive
}

// callerCredentials are what the kernel checks a thread's access to files by.
type callerCredentials struct {
	UID    uint32
	Groups []uint32 // the primary one first

	WritesAll, ReadsAll bool // it has CAP_DAC_OVERRIDE; it has that or CAP_DAC_READ_SEARCH
}

// Credentials returns those of a caller that is blocked in a request, and so cannot change them. A request itself has no supplementary
// groups, and in a mount that allows id mapping no user either.
//
// They are unknown for a thread outside this PID namespace. So they are for one in another user namespace, whose ids may be mapped, and for
// one of the kernel, which acts for somebody else.
func (w *callerWatcher) Credentials(thread uint32) (c callerCredentials, known bool) {
	if thread == 0 || w.foreign.Load() {
		return c, false
	}
	own, _ := os.ReadFile("/proc/self/uid_map") // a kernel without user namespaces has neither
	its, _ := os.ReadFile(fmt.Sprintf("/proc/%d/uid_map", thread))
	if string(own) != string(its) {
		return c, false
	}
	return parseCredentials(readStatus(thread))
}

// parseCredentials reads a thread's proc_pid_status(5).
func parseCredentials(status string) (c callerCredentials, known bool) {
	const forFiles = 3 // after the real, the effective and the saved id
	fields := fieldsOf(status)
	users, groups := strings.Fields(fields["Uid"]), strings.Fields(fields["Gid"])
	capabilities, err := strconv.ParseUint(fields["CapEff"], 16, 64)
	if err != nil || len(users) <= forFiles || len(groups) <= forFiles || fields["VmSize"] == "" {
		return c, false
	}
	var ids []uint32
	for _, text := range append([]string{users[forFiles], groups[forFiles]}, strings.Fields(fields["Groups"])...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return c, false
		}
		ids = append(ids, uint32(id))
	}
	const override, readSearch = 1 << unix.CAP_DAC_OVERRIDE, 1 << unix.CAP_DAC_READ_SEARCH
	return callerCredentials{UID: ids[0], Groups: ids[1:], WritesAll: capabilities&override != 0, ReadsAll: capabilities&(override|readSearch) != 0}, true
}

// awaitsOFDLock reports whether a thread is known to wait in F_OFD_SETLKW. FUSE passes that on like F_SETLKW, but Linux reports deadlocks
// only for the latter. It is not known of a thread that this process may not trace, or that is outside its PID namespace.
func awaitsOFDLock(thread uint32) bool {
	call, _ := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", thread))
	var number, fd, command uint64
	_, err := fmt.Sscan(string(call), &number, &fd, &command)
	return err == nil && number == unix.SYS_FCNTL && command == unix.F_OFD_SETLKW
}

// request is the context of a request. It ends if the caller is killed, see [callerWatcher], or with stop, which must be called.
func (m *view) request(cancel <-chan struct{}, header *gofuse.InHeader) (ctx context.Context, stop func()) {
	return m.callers.Watch(callerRequest{Kind: callerQuery, Thread: header.Pid, Interrupted: cancel})
}

// change is [view.request] for a request that changes something.
func (m *view) change(cancel <-chan struct{}, header *gofuse.InHeader) (ctx context.Context, stop func()) {
	ctx, end := m.callers.Watch(callerRequest{Kind: callerChange, Thread: header.Pid, Interrupted: cancel})
	ctx = client.WithDefaultWriteType(wire.WithLinkScope(ctx, m.opts.Root), m.opts.WriteType)
	if m.changes == nil {
		return ctx, end
	}
	m.changes.underWay.Add(1)
	changing := new([]*names.Question)
	return context.WithValue(ctx, changingKey{}, changing), func() {
		for _, question := range *changing {
			question.End()
		}
		m.changes.underWay.Add(-1)
		end()
	}
}

type changingKey struct{}

// aboutToChange tells the table that the request of a context calls the masters about some names, if it is one of [view.change].
func (m *view) aboutToChange(ctx context.Context, paths ...string) {
	if changing, is := ctx.Value(changingKey{}).(*[]*names.Question); is {
		for _, at := range paths {
			*changing = append(*changing, m.names.Change(at))
		}
	}
}

// readRequest is [view.request] for a read.
func (m *view) readRequest(cancel <-chan struct{}, in *gofuse.ReadIn) (ctx context.Context, stop func()) {
	kind := callerReadahead
	if !intoPages(in) {
		kind = callerQuery
	} else if int(in.Size) <= os.Getpagesize() {
		kind = callerPage
	}
	ctx, stop = m.callers.Watch(callerRequest{Kind: kind, Thread: in.Pid, Interrupted: cancel})
	return m.activity.Reading(ctx, in.Unique), stop
}

// intoPages reports whether a read fills the page cache. Any other read names its owner.
func intoPages(in *gofuse.ReadIn) bool { return in.ReadFlags&gofuse.READ_LOCKOWNER == 0 }

// interruptible is the context of a wait for a lock, which any signal ends.
func interruptible(cancel <-chan struct{}) context.Context { return &gofuse.Context{Cancel: cancel} }
