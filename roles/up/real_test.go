package up

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/proc"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// real is the true program, with a cluster of its own.
type real struct {
	t       *testing.T
	program string
	dir     string
}

func newReal(t *testing.T) *real {
	t.Helper()
	need.Long(t, "runs whole clusters")
	program.Need(t, mountable())
	return &real{t: t, program: program.Path(t, ""), dir: t.TempDir()}
}

// start runs `goosefs up` until it has said something. It fails if up falls silent before that.
func (r *real) start(until string, args ...string) *process {
	r.t.Helper()
	p := &process{t: r.t, out: &program.Output{}, cmd: exec.Command(r.program, append([]string{"up", "--dir", r.dir}, args...)...)}
	p.cmd.Stdout, p.cmd.Stderr = p.out, p.out
	if err := p.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		p.cmd.Process.Signal(syscall.SIGTERM)
		p.cmd.Wait()
		clearMount(filepath.Join(r.dir, "mnt"))
		if r.t.Failed() {
			r.t.Logf("goosefs up said\n%s", p.out)
		}
	})
	for said, last := "", time.Now(); !strings.Contains(said, until); time.Sleep(20 * time.Millisecond) {
		if now := p.out.String(); now != said {
			said, last = now, time.Now()
		} else if time.Since(last) > 90*time.Second {
			r.t.Fatalf("up does not say %q", until)
		}
	}
	return p
}

// goosefs runs another command of a user and returns what it prints.
func (r *real) goosefs(args ...string) string {
	r.t.Helper()
	cmd := exec.Command(r.program, args...)
	cmd.Env = append(os.Environ(), "GOOSEFS_CONF_DIR="+filepath.Join(r.dir, "conf"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("goosefs %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// sum reads a file as if the kernel had nothing of it.
func (r *real) sum(path string) [sha256.Size]byte {
	r.t.Helper()
	f, err := os.Open(path)
	if err != nil {
		r.t.Fatal(err)
	}
	defer f.Close()
	unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		r.t.Fatal(err)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

func (r *real) leader() string {
	r.t.Helper()
	m := regexp.MustCompile(`current leader master: (\S+):26000\nAll masters: \[hbase-master-0:26000, hbase-master-1:26000, hbase-master-2:26000\]\n$`)
	found := m.FindStringSubmatch(r.goosefs("fs", "masterInfo"))
	if found == nil {
		return ""
	}
	return found[1]
}

func (r *real) kill(pod string) {
	r.t.Helper()
	if err := syscall.Kill(r.pid(pod), syscall.SIGKILL); err != nil {
		r.t.Fatal(err)
	}
}

// killServer ends the process that serves a mount, which is a child of the one that holds it.
func (r *real) killServer(pod string) {
	r.t.Helper()
	pid := r.pid(pod)
	wait.Until(r.t, "a process serves the mount", func() bool {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
		if err != nil {
			r.t.Fatal(err)
		}
		for _, thread := range threads {
			text, _ := os.ReadFile(thread)
			if child, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
				return syscall.Kill(child, syscall.SIGKILL) == nil
			}
		}
		return false
	})
}

func (r *real) pid(pod string) int {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, "run", pod+".pid"))
	if err != nil {
		r.t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		r.t.Fatal(err)
	}
	return pid
}

// TestRealClusterLivesAndDies is what the README shows: start, look, lose the leader, a worker and the mount, stop, start warm.
func TestRealClusterLivesAndDies(t *testing.T) {
	r := newReal(t)
	p := r.start("It runs until Ctrl-C")
	for _, want := range []string{
		"\nhbase-fuse-0     1/1     Running   0 ", "\nhbase   Ready          Ready          Ready ", "\nhbase   64.00MiB ",
		"equal to the source's in both passes",
	} {
		if !strings.Contains(p.out.String(), want) {
			t.Errorf("it does not say %q", want)
		}
	}

	big := filepath.Join(r.dir, "mnt", "hbase", "hbase-2.6.4-bin.tar.gz")
	want := r.sum(filepath.Join(r.dir, "sample", sampleRoot, "hbase-2.6.4-bin.tar.gz"))
	leader := r.leader()
	if leader == "" {
		t.Fatal("masterInfo names no leader")
	}
	for _, pod := range []string{leader, "hbase-worker-0", "hbase-worker-1", "hbase-worker-2"} {
		r.kill(pod)
		if got := r.sum(big); got != want {
			t.Errorf("wrong bytes after the death of %s", pod)
		}
	}
	if fuse.CanOutlive() {
		open, err := os.Open(big)
		if err != nil {
			t.Fatal(err)
		}
		defer open.Close()
		for range 3 {
			r.killServer("hbase-fuse-0")
			if _, err := open.ReadAt(make([]byte, 1<<20), 0); err != nil {
				t.Errorf("an open file after the death of the mount's process: %v", err)
			}
			if got := r.sum(big); got != want {
				t.Error("wrong bytes after the death of the mount's process")
			}
		}
		open.Close()
	}
	r.kill("hbase-fuse-0")
	for _, pod := range []string{leader, "hbase-worker-0", "hbase-worker-2", "hbase-fuse-0"} {
		line := regexp.MustCompile(`(?m)^` + pod + ` +1/1 +Running +1 `)
		wait.Until(t, pod+" is back with RESTARTS 1", func() bool { return line.MatchString(r.goosefs("get", "pod", pod, "--dir", r.dir)) })
	}
	if got := r.sum(big); got != want {
		t.Error("wrong bytes through the new mount")
	}
	if got := r.leader(); got == "" {
		t.Error("masterInfo names no leader afterwards")
	}

	if out := r.goosefs("down", "--dir", r.dir); !strings.HasSuffix(out, "\nstopped\n") {
		t.Errorf("down: %s", out)
	}
	if _, mounted, err := proc.MountAt(filepath.Join(r.dir, "mnt")); mounted || err != nil {
		t.Errorf("still mounted, %v", err)
	}
	assertNothingLeft(t, r.dir)

	warm := r.start("both passes", "--once")
	if code := warm.wait(); code != 0 {
		t.Errorf("the second up: exit code %d", code)
	}
	for _, want := range []string{"warm start", "mounted already"} {
		if !strings.Contains(warm.out.String(), want) {
			t.Errorf("the second up does not say %q", want)
		}
	}
	if regexp.MustCompile(`first  pass.* from the source`).MatchString(warm.out.String()) {
		t.Error("the second up reads from the source again")
	}
}

// TestRealManifests runs the user's own manifests over a folder, where the mount is asked for elsewhere, through a symbolic link.
func TestRealManifests(t *testing.T) {
	r := newReal(t)
	source, mount := t.TempDir(), filepath.Join(t.TempDir(), "m n")
	for i := range 20 {
		name := filepath.Join(source, fmt.Sprintf("dir %d", i%3), fmt.Sprintf("file-%d ü", i))
		if err := writeFile(name, []byte(strings.Repeat(name, 1000*i)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	manifests := filepath.Join(t.TempDir(), "cluster.yaml")
	text := "apiVersion: data.fluid.io/v1alpha1\nkind: Dataset\nmetadata: {name: own}\nspec:\n  mounts: [{mountPoint: \"file://" + source + "\", name: own, path: /deep/own}]\n---\n" +
		"apiVersion: data.fluid.io/v1alpha1\nkind: GooseFSRuntime\nmetadata: {name: own}\nspec:\n  replicas: 1\n  tieredstore:\n    levels: [{mediumtype: SSD, path: " + t.TempDir() + ", quota: 64M}]\n"
	if err := os.WriteFile(manifests, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Dir(mount), link); err != nil {
		t.Fatal(err)
	}
	p := r.start("checksums", "-f", manifests, "--mount", link+"/m n", "--proxy", "--once")
	if code := p.wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	for _, want := range []string{"own-fuse-0     1/1 ", "own-proxy-0    1/1 ", "sha256 of 20 files, equal to the source's in both passes", "/deep/own -> file://" + source + ": mounted\n"} {
		if !strings.Contains(p.out.String(), want) {
			t.Errorf("it does not say %q", want)
		}
	}
	if _, mounted, err := proc.MountAt(mount); mounted || err != nil {
		t.Errorf("still mounted, %v", err)
	}
}

// A cluster has stopped, and another one has taken its mount point. Neither up nor down of the first removes that mount.
func TestRealMountOfAnotherClusterStays(t *testing.T) {
	first, mount := newReal(t), t.TempDir()
	if code := first.start("checksums", "--mount", mount, "--once").wait(); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	second := &real{t: t, program: first.program, dir: t.TempDir()}
	second.start("It runs until Ctrl-C", "--mount", mount)
	stays := func(after string) {
		if _, err := os.Stat(filepath.Join(mount, "hbase")); err != nil {
			t.Fatalf("after %s: %v", after, err)
		}
	}
	first.goosefs("down", "--dir", first.dir)
	stays("down")
	if first.start("another process serves", "--mount", mount, "--once").wait() == 0 {
		t.Error("up does not fail")
	}
	stays("up")

	// Had both started together, the first one's pod would have found that mount.
	l, pod := layout{Dir: first.dir, Mount: mount}, Pod{Name: "hbase-fuse-0", Role: RoleFuse}
	if err := writeFile(l.pid(pod.Name), []byte(strconv.Itoa(os.Getppid())), 0o644); err != nil {
		t.Fatal(err)
	}
	if answers(nil, l)(t.Context(), pod) == nil {
		t.Error("a pod is ready because of another's mount")
	}
}
