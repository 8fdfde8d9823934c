package proc

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"testing"
)

func TestNameMayHaveAnyCharacter(t *testing.T) {
	p, ok := parseStat(7, "7 (a) Z 1 (b) S 5 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0")
	if want := (Process{PID: 7, Parent: 5, Name: "a) Z 1 (b"}); !ok || p != want {
		t.Errorf("got %+v", p)
	}
	if _, ok := parseStat(7, ""); ok {
		t.Error("a process that has gone is listed")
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
