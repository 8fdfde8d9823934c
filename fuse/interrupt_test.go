package fuse

import (
	"bytes"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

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
