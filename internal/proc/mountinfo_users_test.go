package proc

import (
	"os"
	"os/exec"
	"slices"
	"testing"
)

func TestUsers(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	if err := os.WriteFile(dir+"/file", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	start := func(in string, script string) int {
		cmd := exec.Command("/bin/sh", "-c", script)
		cmd.Dir = in
		out, err := cmd.StdoutPipe()
		if err == nil {
			_, err = cmd.StdinPipe()
		}
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			cmd.Process.Kill()
			cmd.Wait()
		})
		if _, err := out.Read(make([]byte, 1)); err != nil { // it has what it wants
			t.Fatal(err)
		}
		return cmd.Process.Pid
	}
	inside := start(dir, "echo; read x")
	holding := start(other, "exec 3<"+dir+"/file; echo; read x")
	start(other, "echo; read x")
	want := []MountUser{{inside, "sh", dir}, {holding, "sh", dir + "/file"}}
	slices.SortFunc(want, func(a, b MountUser) int { return a.PID - b.PID })
	if got := MountUsers(dir); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
