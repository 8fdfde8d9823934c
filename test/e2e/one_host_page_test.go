package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
)

// TestManifestsOfTheManual does what the section "A cluster on one host" shows, as it stands but for paths and
// the web directory.
func TestManifestsOfTheManual(t *testing.T) {
	need.Long(t, "runs whole clusters")
	bin := executable(t)
	need.Mount(t)
	root := publicDir(t)
	tr := growTree(t, root, 20, 4, 8<<20)
	web := newNginx(t, root)
	web.start()
	home := publicDir(t)
	mount := filepath.Join(home, "mnt", "goosefs")
	replace := strings.NewReplacer("/srv/goosefs", filepath.Join(home, "srv"), "/mnt/", filepath.Join(home, "mnt")+"/",
		"https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/", web.url())
	t.Cleanup(func() {
		for mountedAt(mount) != "" && unmount(mount) == nil {
			t.Error("the mount is left")
		}
	})

	shell := func(script string) *exec.Cmd {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = home, environment()
		return cmd
	}
	must(t, os.Symlink(bin, filepath.Join(home, "goosefs"))) // as make build leaves it
	var up *program.Process
	did := map[string]bool{}
	for _, block := range pageBlocks(t, "## A cluster on one host") {
		block = replace.Replace(block)
		first, _, _ := strings.Cut(block, "\n")
		name, isFile := strings.CutPrefix(first, "# ")
		switch {
		case isFile:
			must(t, os.WriteFile(filepath.Join(home, name), []byte(block), 0o644))
			did["write"] = true
		case strings.HasPrefix(first, "./goosefs up"):
			up = program.Start(t, first, shell("exec "+strings.TrimSpace(block)))
			up.Await(t, "It runs until Ctrl-C")
			tr.verify(t, filepath.Join(mount, "hbase"))
			did["up"] = true
		default:
			r := run(t, shell(block))
			if r.code != 0 {
				t.Errorf("exit code %d\n%s\n%s%s", r.code, block, r.stdout, r.stderr)
			}
			expectBlockOutput(t, block, r.stdout, tr)
			did["look"] = true
		}
	}
	for _, step := range []string{"write", "up", "look"} {
		if !did[step] {
			t.Errorf("the page has no step to %s", step)
		}
	}
	if up != nil && up.Wait(t) != 0 {
		t.Errorf("after down, up ends with code %d", up.Wait(t))
	}
	if kind := mountedAt(mount); kind != "" {
		t.Errorf("still mounted: %s", kind)
	}
}

// TestFirstMountOfTheManual runs the section "Try it with a folder" as it stands.
func TestFirstMountOfTheManual(t *testing.T) {
	bin := executable(t)
	need.Mount(t)
	home := publicDir(t)
	must(t, os.Symlink(bin, filepath.Join(home, "goosefs")))
	t.Cleanup(func() {
		if mount := filepath.Join(home, "mnt"); mountedAt(mount) != "" {
			t.Errorf("the mount is left; unmounting it: %v", unmount(mount))
		}
	})
	cmd := exec.Command("sh", "-ec", strings.Join(pageBlocks(t, "## Try it with a folder"), ""))
	cmd.Dir, cmd.Env = home, environment()
	if r := run(t, cmd); r.code != 0 || !strings.HasSuffix(r.stdout, "hello\n") {
		t.Errorf("exit code %d\n%s%s", r.code, r.stdout, r.stderr)
	}
}

// pageBlocks are the indented blocks of docs/start/one-host.md in the section with a heading.
func pageBlocks(t *testing.T, heading string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "start", "one-host.md"))
	must(t, err)
	_, rest, ok := strings.Cut(string(text), "\n"+heading+"\n")
	if !ok {
		t.Fatalf("the page has no heading %q", heading)
	}
	part, _, _ := strings.Cut(rest, "\n#")
	var blocks []string
	inside := false
	for line := range strings.Lines(part) {
		code, indented := strings.CutPrefix(line, "    ")
		switch {
		case indented && inside:
			blocks[len(blocks)-1] += code
		case indented:
			blocks = append(blocks, code)
		}
		inside = indented
	}
	return blocks
}

// expectBlockOutput wants the block's output to show what its commands are for.
func expectBlockOutput(t *testing.T, block, out string, tr *tree) {
	t.Helper()
	for command, want := range map[string][]string{
		"ls -lR":             {filepath.Base(sorted(tr.files)[0])},
		"get pod":            {"hbase-master-0 ", "hbase-worker-2 ", "hbase-fuse-0 ", "RESTARTS"},
		"get goosefsruntime": {"MASTER PHASE", "Ready          Ready          Ready"},
		"get dataset":        {"CACHED PERCENTAGE", "Bound"},
		"fs masterInfo":      {"current leader master: hbase-master-", "All masters: [hbase-master-0:26000, hbase-master-1:26000, hbase-master-2:26000]"},
		"fs ls -R /hbase":    {"/hbase/" + sorted(tr.files)[0]},
		"fsadmin report":     {"Live Workers: 3"},
		"goosefs down":       {"stopped"},
	} {
		for _, text := range want {
			if strings.Contains(block, command) && !strings.Contains(out, text) {
				t.Errorf("%s does not print %q:\n%s", command, text, out)
			}
		}
	}
}
