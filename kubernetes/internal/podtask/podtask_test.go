package podtask

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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

// A cleaner removes only the named entries, and follows links only within its root.
func TestClean(t *testing.T) {
	top, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	shell := func(script string) string {
		out, err := exec.Command("sh", "-ec", "cd \"$0\"; "+script, top).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return strings.Join(strings.Fields(string(out)), " ")
	}
	shell(`mkdir -p 'root/$(X)/ns/d/w-1/x' root/disk/ns/d/w-1 root/disk/ns/d/w-10 root/disk/ns/d/full/x root/disk/ns/d/void out/ns/d/w-1
ln -s "$0/root/disk" root/in; ln -s "$0/out" root/out`)
	var clean Clean
	for _, tier := range []string{"$(X)", "in", "out", "missing"} {
		clean.Folders = append(clean.Folders, Folder{Root: top + "/root", Path: top + "/root/" + tier + "/ns/d", Remove: []string{"w-1"}, Empty: []string{"full", "void"}})
	}
	line := Task{Clean: &clean}.CommandLine()
	if err := Run(t.Context(), line[2:]); err != nil || strings.Contains(line[2], "$") {
		t.Fatalf("%s: %v", line, err)
	}
	const want = "out/ns/d/w-1 root/$(X) root/disk/ns/d/full/x root/disk/ns/d/w-10"
	if got := shell("find out root -type d -empty | LC_ALL=C sort"); got != want {
		t.Errorf("there is %s", got)
	}
	if Run(t.Context(), []string{"rm"}) == nil || Run(t.Context(), Task{Own: &Own{Folder: top + "/missing"}}.CommandLine()[2:]) == nil {
		t.Error("a task that cannot be done succeeds")
	}
}
