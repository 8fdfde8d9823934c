package proc

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestParse(t *testing.T) {
	all, err := parse(`22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw,discard
36 22 0:31 / /mnt/a\040b\134c rw,nosuid shared:7 master:3 - fuse.goosefs-fuse goosefs-fuse rw,user_id=0
37 22 0:32 / /x ro - tmpfs none ro
`)
	if err != nil || len(all) != 3 {
		t.Fatal(all, err)
	}
	if want := (Mount{Dev: "0:31", Point: `/mnt/a b\c`, Type: "fuse.goosefs-fuse", Source: "goosefs-fuse"}); all[1] != want {
		t.Errorf("%+v", all[1])
	}
	if all[2].Type != "tmpfs" {
		t.Errorf("%+v", all[2])
	}
	for _, bad := range []string{"22 1 254:0 / / rw\n", "22 1 254:0 / / rw shared:1 -\n", "x\n"} {
		if _, err := parse(bad); err == nil {
			t.Errorf("%q is read", bad)
		}
	}
	for escaped, want := range map[string]string{`a\0`: `a\0`, `a\040`: "a ", `with\040space\134`: `with space\`} {
		if got, err := parse("2 1 0:31 / " + escaped + " rw - tmpfs none rw\n"); err != nil || got[0].Point != want {
			t.Errorf("%s: %+v, %v, want %q", escaped, got, err, want)
		}
	}
}

func TestAt(t *testing.T) {
	if m, ok, err := MountAt("/proc"); err != nil || !ok || m.Type != "proc" {
		t.Errorf("/proc is %+v, %t, %v", m, ok, err)
	}
	if m, ok, err := MountAt(t.TempDir()); err != nil || ok {
		t.Errorf("a plain folder is %+v, %t, %v", m, ok, err)
	}
}

// The kernel lists mounts by age, and a younger one can be put beneath an older one.
func TestLastIsOnTop(t *testing.T) {
	type line struct {
		id, parent int
		source     string
	}
	for name, c := range map[string]struct {
		lines []line
		want  string
	}{
		"on top":          {[]line{{2, 1, "a"}, {3, 2, "b"}}, "ab"},
		"beneath":         {[]line{{2, 3, "a"}, {3, 1, "b"}}, "ba"},
		"twice beneath":   {[]line{{2, 4, "a"}, {3, 1, "b"}, {4, 3, "c"}}, "bca"},
		"beneath, on top": {[]line{{2, 3, "a"}, {3, 1, "b"}, {4, 2, "c"}}, "bac"},
		"covered stack":   {[]line{{2, 1, "a"}, {3, 2, "b"}, {5, 4, "c"}}, "abc"},
		"its own parent":  {[]line{{1, 1, "a"}, {2, 1, "b"}}, "ab"},
	} {
		var table, got strings.Builder
		for _, l := range c.lines {
			fmt.Fprintf(&table, "%d %d 0:31 / /mnt rw - tmpfs %s rw\n", l.id, l.parent, l.source)
		}
		all, err := parse(table.String())
		for _, m := range all {
			got.WriteString(m.Source)
		}
		if err != nil || got.String() != c.want {
			t.Errorf("%s: %s, %v, want %s", name, &got, err, c.want)
		}
	}
}

func TestResolve(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err == nil {
		err = os.MkdirAll(dir+"/a/b", 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{"/rel": "a/b/", "/abs": dir + "/rel", "/up": "rel/..", "/loop": "loop", "/nowhere": "missing"} {
		if err := os.Symlink(target, dir+name); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir + "/abs")
	if got := ResolvePoint("m"); got != dir+"/a/b/m" {
		t.Errorf("a relative path is %s", got)
	}
	for path, want := range map[string]string{
		"/a/": "/a", "/rel": "/a/b", "/abs/": "/a/b", "/up": "/a", "/abs/new/mnt": "/a/b/new/mnt", "/loop": "/loop", "/nowhere/x": "/nowhere/x",
	} {
		if got := ResolvePoint(dir + path); got != dir+want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
}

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

func TestWritesTo(t *testing.T) {
	for info, want := range map[string]bool{
		"pos:\t0\nflags:\t0100001\nmnt_id:\t9\nino:\t77\n":  true,
		"pos:\t0\nflags:\t02100002\nmnt_id:\t9\nino:\t77\n": true,
		"pos:\t0\nflags:\t0100000\nmnt_id:\t9\nino:\t77\n":  false,
		"pos:\t0\nflags:\t0100001\nmnt_id:\t9\nino:\t777\n": false,
		"pos:\t0\nflags:\t0100001\nmnt_id:\t9\n":            true,
		"":                                                  false,
	} {
		if mount, got := writesTo(info, 77); got != want || got && mount != "9" {
			t.Errorf("%q: %v", info, got)
		}
	}
}

func TestMayBeWritten(t *testing.T) {
	f, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil || !MayBeWritten(fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)), st.Ino) {
		t.Errorf("an open file is not found: %v", err)
	}
	const mounts = "9 1 0:50 / /a rw - fuse goosefs rw\n10 1 0:51 / /b rw - fuse goosefs rw\n"
	if !mayBeOf(mounts, "9", "0:50") || mayBeOf(mounts, "10", "0:50") || !mayBeOf(mounts, "11", "0:50") {
		t.Error("only a mount of another device is to be ruled out")
	}
	if !Sees(uint32(os.Getpid())) || Sees(0) {
		t.Error("this process is not seen, or one outside of its namespace is")
	}
}
