package fuse

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/wait"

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

func TestCredentials(t *testing.T) {
	const status = "Uid:\t0\t0\t0\t7\nGid:\t0\t0\t0\t8\nGroups:\t9 10 \nVmSize:\t4 kB\nCapEff:\t0000000000000004\n"
	if c, known := parseCredentials(status); !known || !reflect.DeepEqual(c, callerCredentials{UID: 7, Groups: []uint32{8, 9, 10}, ReadsAll: true}) {
		t.Errorf("%+v, %t", c, known)
	}
	for name, status := range map[string]string{
		"hidden": "", "of the kernel": strings.Replace(status, "VmSize", "Other", 1), "garbled": strings.Replace(status, "10", "x", 1),
	} {
		if _, known := parseCredentials(status); known {
			t.Errorf("a thread that is %s is known", name)
		}
	}
	w := newCallerWatcher(nil)
	if c, known := w.Credentials(uint32(os.Getpid())); !known || int(c.UID) != os.Geteuid() {
		t.Errorf("this process: %+v, %t", c, known)
	}
	if _, known := w.Credentials(0); known {
		t.Error("a thread of another PID namespace is known")
	}
}

// stalledCall is a program that waits for a call of the tree.
type stalledCall struct {
	*exec.Cmd
	m       *view
	dir     string
	data    []byte // of the file f
	release func()
}

// stall runs a script, which has the mount point in $0 and the test binary in $1, until it waits for a call.
func stall(t *testing.T, o Options, call, script string) stalledCall {
	t.Helper()
	tree, c := newMemTree(), stalledCall{data: randomBytes(100_000)}
	tree.put("/f", c.data)
	tree.put("/d/g", nil)
	c.dir, c.m = mounted(t, tree, o)
	openFile(t, c.dir+"/f").Close() // only the first open reads
	c.release = tree.hold(call)
	c.Cmd = exec.Command("sh", "-c", "ulimit -c 0; "+script, c.dir, os.Args[0])
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.release)
	<-tree.entered
	return c
}

// awaitExit waits for the program's end and for the release of its files.
func (c stalledCall) awaitExit(t *testing.T) {
	t.Helper()
	giveUp := time.AfterFunc(wait.Limit, c.release)
	if c.Wait(); !giveUp.Stop() {
		t.Errorf("%v outlived its signal", c)
	}
	wait.Until(t, "the release of the files of "+c.String(), func() bool { return c.m.Stats().Open == 0 })
}

func TestFatalSignalsEndCalls(t *testing.T) {
	t.Parallel()
	var calls []stalledCall
	for _, c := range []struct {
		Options
		call, script string
		signals      []unix.Signal
	}{
		{Options{}, "stat /d", `test -e $0/d`, []unix.Signal{unix.SIGKILL}},
		{Options{}, "stat /d", `test -e $0/d`, []unix.Signal{unix.SIGABRT}},
		{Options{}, "stat /d", `trap : USR1; test -e $0/d`, []unix.Signal{unix.SIGUSR1, unix.SIGTERM}},
		{Options{}, "stat /d", mapEnv + `=$0/d exec $1`, []unix.Signal{unix.SIGURG, unix.SIGKILL}},
		{Options{}, "list /d", `exec ls $0/d`, []unix.Signal{unix.SIGSTOP, unix.SIGKILL}},
		{Options{}, "read /f", `exec cat $0/f`, []unix.Signal{unix.SIGTERM}},
		{Options{}, "read /f", mapEnv + `=$0/f exec $1`, []unix.Signal{unix.SIGKILL}},
		{Options{DirectIO: true}, "read /f", `exec cat $0/f`, []unix.Signal{unix.SIGTERM}},
	} {
		call := stall(t, c.Options, c.call, c.script)
		for _, s := range c.signals {
			call.Process.Signal(s)
		}
		calls = append(calls, call)
	}
	for _, c := range calls {
		c.awaitExit(t)
	}
}

func TestOtherSignalsEndNoCall(t *testing.T) {
	t.Parallel()
	var calls []stalledCall
	for _, s := range []unix.Signal{unix.SIGTERM, unix.SIGSTOP} {
		for call, script := range map[string]string{"stat /d": `test -e $0/d`, "list /d": `test $0/d/* = $0/d/g`, "read /f": `read x < $0/f`} {
			c := stall(t, Options{DirectIO: true}, call, "trap : TERM; "+script)
			c.Process.Signal(s)
			calls = append(calls, c)
		}
	}
	time.Sleep(1200 * time.Millisecond) // for the mount to inspect each caller several times
	for _, c := range calls {
		c.release()
		c.Process.Signal(unix.SIGCONT)
		if err := c.Wait(); err != nil {
			t.Errorf("%v: %v", c, err)
		}
	}
}

// The kernel asks again for pages that another program waits for.
func TestKilledReaderFailsNoOther(t *testing.T) {
	t.Parallel()
	c := stall(t, Options{}, "read /f", `exec cat $0/f`)
	f, got, before := openFile(t, c.dir+"/f"), make([]byte, 10), c.m.Stats().Reads
	var reader sync.WaitGroup
	defer reader.Wait()
	defer c.release()
	reader.Go(func() {
		if _, err := unix.Read(int(f.Fd()), got); err != nil || !bytes.Equal(got, c.data[:len(got)]) {
			t.Errorf("read %x, %v", got, err)
		}
	})
	c.Process.Kill()
	c.Wait()
	wait.Until(t, "another request", func() bool { return c.m.Stats().Open == 1 && c.m.Stats().Reads > before })
}

func TestAbortEndsCalls(t *testing.T) {
	t.Parallel()
	needRoot(t)
	c := stall(t, Options{}, "stat /d", `test -e $0/d`)
	if err := unix.Unmount(c.dir, unix.MNT_FORCE|unix.MNT_DETACH); err != nil {
		t.Fatal(err)
	}
	c.Wait()
	select {
	case <-c.m.Ended():
	case <-time.After(wait.Limit):
		t.Error("the request keeps the mount from ending")
	}
}

// selfWaitEnv, set to a folder, makes the test binary run [waitForItself] there.
const selfWaitEnv = "GOOSEFS_FUSE_TEST_SELF_WAIT"

// waitForItself mounts, and says so when one of its threads waits for the answer to a lookup, and another for the lock which that holds.
func waitForItself(point string) int {
	tree := newMemTree()
	m, err := Mount(context.Background(), tree, point, Options{OnlyServes: true})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	tree.hold("stat /d")
	go m.notifier.lookUp(point + "/d")
	<-tree.entered
	go m.notifier.drop(rootIno, "f")
	for !m.notifier.waitsFor(rootIno) {
		time.Sleep(time.Millisecond)
	}
	fmt.Println("waiting")
	io.Copy(io.Discard, os.Stdin)
	return 0
}

// The death of the process ends the connection, though no signal ends those waits. So programs get errors.
func TestKilledWhileItWaitsForItself(t *testing.T) {
	needFuse(t)
	needRoot(t)
	point := t.TempDir()
	server := exec.Command("/proc/self/exe")
	server.Env = []string{selfWaitEnv + "=" + point}
	in, _ := server.StdinPipe()
	defer in.Close()
	out, _ := server.StdoutPipe()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(point, unix.MNT_FORCE|unix.MNT_DETACH)
	said, _ := bufio.NewReader(out).ReadString('\n')
	if server.Process.Kill(); said != "waiting\n" {
		t.Fatalf("the server says %q", said)
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Wait() }()
	wait.Until(t, "the killed process has ended", func() bool { return len(ended) > 0 })
	if err := unix.Statfs(point, new(unix.Statfs_t)); err != unix.ENOTCONN {
		t.Errorf("a program gets %v", err)
	}
}
