package proc

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/wait"
)

func TestNameMayHaveAnyCharacter(t *testing.T) {
	root := t.TempDir()
	stat := "7 (a) Z 1 (b) S 5 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 1" + strings.Repeat(" 0", 32)
	gone := os.Mkdir(root+"/8", 0o700) // listed, but without files
	if err := errors.Join(gone, os.Mkdir(root+"/7", 0o700), os.WriteFile(root+"/7/stat", []byte(stat), 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := processesIn(root); !slices.Equal(got, ProcessTable{{PID: 7, Parent: 5, Name: "a) Z 1 (b"}}) {
		t.Errorf("got %#v", got)
	}
}

func TestDescendants(t *testing.T) {
	all := ProcessTable{{PID: 2, Parent: 1}, {PID: 3, Parent: 2}, {PID: 4, Parent: 1, Name: "server"}, {PID: 5, Parent: 4}, {PID: 6, Parent: 1, Zombie: true}, {PID: 7}}
	if got := all.Descendants(1, func(p Process) bool { return p.Name == "server" }); !slices.Equal(got, all[:2]) {
		t.Errorf("got %v", got)
	}
}

func TestWhoUsesAFolder(t *testing.T) {
	dir := t.TempDir()
	for script, want := range map[string][2]int{"exec 3>m/f": {1, 1}, "exec 3<m/old": {1, 0}, "cd m": {1, 0}, "exec 3>m2": {0, 0}} {
		cmd := exec.Command("sh", "-ec", "mkdir -p m; touch m/old; "+script+"; echo; read line")
		cmd.Dir = dir
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		bufio.NewReader(out).ReadByte()
		children := Processes().Descendants(os.Getpid(), Process.IsServer)
		if got := [2]int{len(children.Using(dir + "/m")), len(children.Writing(dir + "/m"))}; got != want || len(children) != 1 {
			t.Errorf("%s: of %v, %d use the folder and %d write", script, children, got[0], got[1])
		}
		in.Close()
		cmd.Wait()
	}
}

func TestProcIDNamesTheChild(t *testing.T) {
	child := exec.Command("sleep", "600")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer child.Process.Kill()
	id := ID(child.Process.Pid)
	for _, step := range []struct {
		signal syscall.Signal
		want   ServerState
	}{{syscall.SIGSTOP, Stopped}, {syscall.SIGCONT, Runs}} {
		if err := child.Process.Signal(step.signal); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the state follows the signal", func() bool { return ServerStateOf(id) == step.want })
	}
}

func TestProcIDWithTheProcOfAnotherNamespace(t *testing.T) {
	need.Root(t)
	inner := exec.Command(os.Args[0], "-test.run=^TestProcIDNamesTheChild$")
	inner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	if output, err := inner.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, output)
	}
}

func TestParseThread(t *testing.T) {
	for _, c := range []struct {
		text, state string
		killed      bool
	}{
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nVmSize:\t4 kB\nSigPnd:\t0000000000000100\n", "D", true},
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nVmSize:\t4 kB\nSigPnd:\t0000000000004000\n", "D", false}, // it was told to end, and lives
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nSigPnd:\t0000000000000000\n", "D", true},                 // it is closing its files
		{"Name:\tgoosefs\nState:\tZ (zombie)\nSigPnd:\t0000000000000000\n", "Z", false},
	} {
		if got := parseThread(c.text); got != (thread{c.state, c.killed}) {
			t.Errorf("%q: %+v", c.text, got)
		}
	}
}

func TestStateOfThreads(t *testing.T) {
	waits, stopped, dies, gone, sleeps := thread{state: "D"}, thread{state: "T"}, thread{"D", true}, thread{state: "Z"}, thread{state: "S"}
	for _, c := range []struct {
		threads []thread
		want    ServerState
	}{
		{nil, Runs},
		{[]thread{gone}, Runs},
		{[]thread{waits, sleeps}, Runs},
		{[]thread{waits, stopped, stopped}, Stopped},
		{[]thread{gone, waits, stopped}, Stopped},
		{[]thread{gone, dies}, Stuck},
		{[]thread{dies, sleeps}, Runs},
	} {
		if got := stateOf(c.threads); got != c.want {
			t.Errorf("%+v: %d, want %d", c.threads, got, c.want)
		}
	}
	if own := threadsOf(os.Getpid()); len(own) < 2 || stateOf(own) != Runs {
		t.Errorf("this process: %+v", own)
	}
}
