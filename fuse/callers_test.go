package fuse

import (
	"fmt"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// fakeThreads are alive until a time. Thread 404 does not exist.
type fakeThreads struct {
	until time.Time
	then  state
}

func (fakeThreads) exists(thread uint32) bool { return thread != 404 }

func (f fakeThreads) state(uint32) state {
	if time.Now().Before(f.until) {
		return callerAlive
	}
	return f.then
}

func TestWatch(t *testing.T) {
	const later, never = 3 * time.Minute, 5 * time.Minute
	signal := make(chan struct{})
	close(signal)
	for name, c := range map[string]struct {
		callerRequest
		state                 state
		from, want            time.Duration
		disconnected, foreign bool
	}{
		"handled signal":             {callerRequest: callerRequest{callerQuery, 1, signal}, state: callerAlive, want: never},
		"handled signal in a change": {callerRequest: callerRequest{callerChange, 1, signal}, state: callerAlive, want: never},
		"killed":                     {callerRequest: callerRequest{callerQuery, 1, signal}, state: killed, want: pollEvery},
		"killed in a page fault":     {callerRequest: callerRequest{callerPage, 1, signal}, state: killed, want: pollEvery},
		"killed in a change":         {callerRequest: callerRequest{callerChange, 1, signal}, state: killed, want: pollEvery + changeGrace},
		"killed by a second signal":  {callerRequest: callerRequest{callerQuery, 1, signal}, state: killed, from: later, want: later},
		"hidden":                     {callerRequest: callerRequest{callerQuery, 1, signal}, state: hidden, want: pollEvery + hiddenGrace},
		"hidden, no signal":          {callerRequest: callerRequest{callerQuery, 1, nil}, state: hidden, want: never},
		"in a pod":                   {callerRequest: callerRequest{callerQuery, 0, signal}, state: killed, want: pollEvery + hiddenGrace},
		"disconnected":               {callerRequest: callerRequest{callerQuery, 0, signal}, disconnected: true, want: pollEvery},
		"readahead, exited":          {callerRequest: callerRequest{callerReadahead, 1, nil}, state: exited, from: later, want: later},
		"readahead, hidden":          {callerRequest: callerRequest{callerReadahead, 1, nil}, state: hidden, want: never},
		"readahead, foreign ids":     {callerRequest: callerRequest{callerReadahead, 1, nil}, state: exited, foreign: true, want: never},
		"readahead, exited at once":  {callerRequest: callerRequest{callerReadahead, 404, nil}, state: exited, want: pollEvery},
		"readahead, zombie":          {callerRequest: callerRequest{callerReadahead, 1, nil}, state: exited, want: zombiePolls * pollEvery},
		"one page, exited":           {callerRequest: callerRequest{callerPage, 1, nil}, state: exited, want: never},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			w := &callerWatcher{threads: fakeThreads{began.Add(c.from), c.state}, connected: func() bool { return !c.disconnected }}
			if c.foreign {
				_, stop := w.Watch(callerRequest{callerQuery, 404, nil})
				stop()
			}
			ctx, stop := w.Watch(c.callerRequest)
			time.AfterFunc(never, stop)
			if <-ctx.Done(); time.Since(began) != c.want {
				t.Errorf("%s: ended after %v, want %v", name, time.Since(began), c.want)
			}
		})
	}
}

func TestParseStatus(t *testing.T) {
	set := func(name string, s unix.Signal) string { return fmt.Sprintf("%s:\t%016x\n", name, uint64(1)<<(s-1)) }
	const idle = "State:\tD (disk sleep)\nTracerPid:\t0\nSigPnd:\t0\nShdPnd:\t0\nSigBlk:\t0\nSigIgn:\t0\nSigCgt:\t0\n"
	term, kill, traced := set("ShdPnd", unix.SIGTERM), set("SigPnd", unix.SIGKILL), "TracerPid:\t7\n"
	for want, changes := range map[state][]string{
		killed: {term, kill, kill + traced, set("ShdPnd", unix.SIGQUIT), set("SigPnd", 64), term + set("SigCgt", unix.SIGINT)},
		callerAlive: {
			"", term + traced, term + set("SigCgt", unix.SIGTERM), term + set("SigBlk", unix.SIGTERM), term + set("SigIgn", unix.SIGTERM),
			set("ShdPnd", unix.SIGSTOP), set("ShdPnd", unix.SIGTSTP), set("ShdPnd", unix.SIGCHLD), set("SigPnd", unix.SIGURG),
		},
		exited: {"State:\tZ (zombie)\n"},
		hidden: {term + "SigCgt:\n"},
	} {
		for _, change := range changes {
			if got := parseStatus(idle + change); got != want {
				t.Errorf("%q: state %d, want %d", change, got, want)
			}
		}
	}
	if got := parseStatus(""); got != hidden {
		t.Errorf("no status: state %d", got)
	}
}

func TestProcfs(t *testing.T) {
	child := exec.Command("true")
	if err := child.Run(); err != nil {
		t.Fatal(err)
	}
	for thread, want := range map[int]state{unix.Gettid(): callerAlive, child.Process.Pid: exited} {
		if got := (procfs{}).state(uint32(thread)); got != want {
			t.Errorf("thread %d: state %d, want %d", thread, got, want)
		}
	}
}
