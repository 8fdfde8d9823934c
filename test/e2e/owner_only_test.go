package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
)

// commandOf makes a command of a user without an account.
func commandOf(uid uint32, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env, cmd.Dir = environment("HOME=/nonexistent"), "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	return cmd
}

func expectOutput(t *testing.T, cmd *exec.Cmd, want string) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
		t.Errorf("%v: %v, and no %q in:\n%s", cmd.Args, err, want, out)
	}
}

// publicProgram is a copy of the program that every user can run.
func publicProgram(t *testing.T, dir string) string {
	path := filepath.Join(dir, "program")
	must(t, exec.Command("install", executable(t), path).Run())
	return path
}

func TestLocalServesOnlyItsUserAndRoot(t *testing.T) {
	need.Root(t)
	need.Installed(t, "curl")
	const owner, other, host = 4321, 4322, "127.78.0.5"
	home := publicDir(t)
	goosefs, dir := publicProgram(t, home), filepath.Join(home, "state")
	must(t, os.MkdirAll(dir+"/underFSStorage", 0o755))
	must(t, os.WriteFile(dir+"/underFSStorage/report", []byte("salaries"), 0o644))
	must(t, exec.Command("chown", "-R", fmt.Sprint(owner), dir).Run())
	args, urls := []string{"local", "--dir", dir, "--proxy"}, map[string]string{}
	for _, name := range []string{"master.rpc", "master.embedded.journal", "master.web", "worker.rpc", "proxy.web"} {
		port := freePort(t)
		args, urls[name] = append(args, fmt.Sprintf("-Dgoosefs.%s.port=%d", name, port)), fmt.Sprintf("%s:%d", host, port)
	}
	urls["profile"] = fmt.Sprintf("%s:%d", host, freePort(t))
	args = append(args, defines([]string{
		"goosefs.master.hostname=" + host, "goosefs.worker.hostname=" + host, "goosefs.proxy.web.bind.host=" + host, "goosefs.profile.address=" + urls["profile"],
	})...)
	read := func(uid uint32) *exec.Cmd {
		return commandOf(uid, goosefs, "fs", "--masters", urls["master.rpc"], "cat", "/report")
	}

	local := program.Start(t, "local", commandOf(owner, goosefs, args...))
	local.Await(t, "goosefs serves")
	const refusal = "this cluster belongs to 4321"
	expectOutput(t, read(other), refusal)
	for _, url := range urls {
		expectOutput(t, commandOf(other, "curl", "-s", url+"/metrics"), refusal)
	}
	expectOutput(t, commandOf(other, "cat", dir+"/underFSStorage/report"), "Permission denied")
	for _, uid := range []uint32{owner, 0} {
		expectOutput(t, read(uid), "salaries")
		expectOutput(t, commandOf(uid, "curl", "-s", urls["master.web"]+"/metrics"), "goosefs_build_info")
		expectOutput(t, commandOf(uid, "curl", "-s", urls["master.web"]+"/files"), "report")
	}
	local.Stop(t)

	program.Start(t, "shared", commandOf(owner, goosefs, append(args, "-Dgoosefs.security.owner.only=false")...)).Await(t, "goosefs serves")
	expectOutput(t, read(other), "salaries")
}

func TestUpOfRootServesNoOtherUser(t *testing.T) {
	need.Root(t)
	const other = 4322
	source := publicDir(t)
	must(t, os.WriteFile(source+"/report", []byte("salaries"), 0o644))
	c := newCluster(t, "local://"+source, append(ownTiers(t.TempDir()), "replicas: 3", "replicas: 1")...)
	goosefs, file := publicProgram(t, c.home), c.mount+"/hbase/report"
	find := func() *exec.Cmd { // by the record of the cluster in this folder
		cmd := commandOf(other, goosefs, "fs", "cat", "/hbase/report")
		cmd.Dir = c.home
		return cmd
	}

	c.start("--read", "0", "-Dgoosefs.fuse.mount.options=ro,allow_other")
	expectOutput(t, commandOf(0, "cat", file), "salaries")
	expectOutput(t, commandOf(other, "cat", file), "Permission denied")
	expectOutput(t, commandOf(other, "ls", c.dir), "Permission denied")
	if out, err := find().CombinedOutput(); err == nil || strings.Contains(string(out), c.dir) {
		t.Errorf("another user finds the cluster: %s", out)
	}
	c.stop()

	c.start("--read", "0", "-Dgoosefs.security.owner.only=false")
	expectOutput(t, commandOf(other, "cat", file), "salaries")
	if out, _ := find().CombinedOutput(); string(out) != "salaries" && !strings.Contains(string(out), "--config "+c.dir) { // other tests run clusters too
		t.Errorf("another user does not find the shared cluster: %s", out)
	}
	expectOutput(t, commandOf(other, goosefs, "--config", c.dir+"/conf/goosefs-site.properties", "fs", "cat", "/hbase/report"), "salaries")
	c.stop()
}
