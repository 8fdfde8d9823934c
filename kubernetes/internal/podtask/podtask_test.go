package podtask

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestWrite(t *testing.T) {
	file := filepath.Join(t.TempDir(), "backup")
	run := func(command ...string) error {
		return Run(t.Context(), Task{Write: &Write{Command: command, File: file, User: 4321}}.CommandLine()[2:])
	}
	if run("false") == nil || run("true") == nil {
		t.Error("a command that writes no file succeeds")
	}
	if err := run("touch", file); err != nil { // also for a user who cannot give it away
		t.Fatal(err)
	}
	if info, err := os.Stat(file); err != nil || os.Geteuid() == 0 && info.Sys().(*syscall.Stat_t).Uid != 4321 {
		t.Errorf("the file is %+v: %v", info, err)
	}
}
