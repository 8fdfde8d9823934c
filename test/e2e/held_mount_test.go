package e2e_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// TestMountOutlivesItsProcesses has the processes of a mount killed, stopped and upgraded, one after the other, also the one that
// holds the mount, for which systemd keeps the connection. Programs that read, map, list, look, write, rename and lock notice nothing. It
// runs for GOOSEFS_TEST_MOUNT_FOR, or a short time.
func TestMountOutlivesItsProcesses(t *testing.T) {
	need.Mount(t)
	need.Root(t)
	if !fuse.CanOutlive() {
		program.Need(t, errors.New("a mount ends with its process before Linux 6.9"))
	}
	kinds, long := mountFaults, false
	faults := len(kinds) // every one once
	builds := []string{executable(t)}
	if lasts, err := time.ParseDuration(os.Getenv("GOOSEFS_TEST_MOUNT_FOR")); err == nil {
		faults = int(lasts / time.Second)
		builds, long = append(builds, otherBuild(t)), true
		kinds = append([]mountFault{{name: "the server is out of memory", group: memoryGroup(t, "512K")}}, kinds...)
	}
	root, home := publicDir(t), publicDir(t)
	must(t, os.Mkdir(filepath.Join(root, writtenDir), 0o777))
	newTree(t, root, 3<<20, "large/a", "large/b")
	growTree(t, filepath.Join(root, "small"), 60, 4, 4<<20)
	const host = "127.78.0.1" // where nobody else takes a port
	port, point := freePort(t), filepath.Join(home, "mnt")
	properties := defines([]string{
		"goosefs.master.hostname=" + host, "goosefs.worker.hostname=" + host,
		fmt.Sprintf("goosefs.master.rpc.port=%d", port), fmt.Sprintf("goosefs.master.embedded.journal.port=%d", freePort(t)),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", freePort(t)),
	})
	cluster := exec.Command(executable(t), append(append([]string{"local", "--dir", filepath.Join(home, "cluster")}, properties...), root)...)
	cluster.Env = environment("GOOSEFS_CONF_DIR=" + home)
	program.Start(t, "local", cluster).Await(t, "goosefs serves")

	k := newMountKeeper(t, builds, point, "-o", "rw", fmt.Sprintf("-Dgoosefs.master.rpc.addresses=%s:%d", host, port), "-Dgoosefs.work.dir="+home)
	var users [4]*mountUser
	for i := range users {
		users[i] = startMountUser(t, point, root, i)
	}
	random := rand.New(rand.NewPCG(3, 4))
	for i := range faults {
		fault := kinds[i%len(kinds)]
		time.Sleep(time.Duration(random.IntN(int(300 * time.Millisecond))))
		began := time.Now()
		k.disturb(fault)
		if long {
			time.Sleep(time.Until(began.Add(time.Second)))
		}
	}
	for _, u := range users {
		u.end()
	}
	// On a busy host the programs write faster than the folder follows. All arrives, without a conflict.
	flush := exec.Command(executable(t), append([]string{"fs"}, append(properties, "flush", "--timeout", "10min")...)...)
	flush.Env = cluster.Env
	if out, err := flush.CombinedOutput(); err != nil {
		t.Errorf("fs flush: %v\n%s", err, out)
	}
}

// memoryGroup makes a control group with a memory limit.
func memoryGroup(t *testing.T, size string) string {
	root, limit := "/sys/fs/cgroup", "memory.max"
	if _, err := os.Stat(root + "/memory/memory.limit_in_bytes"); err == nil {
		root, limit = root+"/memory", "memory.limit_in_bytes"
	}
	group, err := os.MkdirTemp(root, "goosefs-test-")
	must(t, err)
	t.Cleanup(func() { os.Remove(group) })
	must(t, os.WriteFile(filepath.Join(group, limit), []byte(size), 0))
	return group
}

// otherBuild builds the program with another version in it.
func otherBuild(t *testing.T) string {
	at := filepath.Join(t.TempDir(), "goosefs")
	build := exec.Command("go", "build", "-trimpath", "-ldflags", "-X main.release=9.9.9", "-o", at, "goosefs")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return at
}

// mountFault is what happens to a process of a mount.
type mountFault struct {
	name     string
	signal   syscall.Signal
	holder   bool   // to the one that holds it, not to the one that serves it
	upgraded bool   // the program is replaced before
	broken   bool   // by one that does not work, for a moment
	group    string // instead of a signal, the process is moved to this control group
}

var mountFaults = []mountFault{
	{name: "the server is killed", signal: syscall.SIGKILL},
	{name: "the program is upgraded", signal: syscall.SIGTERM, upgraded: true},
	{name: "the holder is killed", signal: syscall.SIGKILL, holder: true},
	{name: "the server hangs", signal: syscall.SIGSTOP},
	{name: "the new program does not work", signal: syscall.SIGTERM, broken: true},
	{name: "it is mended, and the server is killed", signal: syscall.SIGKILL, upgraded: true},
}

// mountKeeper does for a mount what systemd does: it keeps files, and starts the process again that dies.
type mountKeeper struct {
	t        *testing.T
	builds   []string // of the program
	upgrades int
	args     []string
	path     string
	conn     *net.UnixConn

	mu       sync.Mutex
	stored   map[string]*os.File
	ready    chan struct{} // holds one
	stopping bool
	holder   *exec.Cmd
	log      bytes.Buffer
}

func newMountKeeper(t *testing.T, builds []string, point string, args ...string) *mountKeeper {
	dir := t.TempDir()
	k := &mountKeeper{t: t, builds: builds, path: filepath.Join(dir, "notify"), stored: make(map[string]*os.File), ready: make(chan struct{}, 1)}
	k.args = append(append([]string{filepath.Join(dir, "goosefs"), "fuse"}, args...), point)
	k.install()
	var err error
	k.conn, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: k.path, Net: "unixgram"})
	must(t, err)
	go k.listen()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for k.run() {
		}
	}()
	t.Cleanup(func() {
		k.mu.Lock()
		k.stopping = true
		k.holder.Process.Signal(syscall.SIGTERM)
		k.mu.Unlock()
		select {
		case <-ended:
		case <-time.After(wait.Limit):
			t.Error("the mount does not end by SIGTERM")
			unmount(point)
			k.holder.Process.Kill()
		}
		k.conn.Close()
		if kind := mountedAt(point); kind != "" {
			t.Errorf("%s is still mounted", kind)
			unmount(point)
		}
		if t.Failed() {
			t.Logf("the mount said\n%s", &k.log)
		}
	})
	k.awaitReady("at first")
	return k
}

// install puts the next build in the place of the program, as packages do.
func (k *mountKeeper) install() {
	k.t.Helper()
	next := k.args[0] + ".new"
	must(k.t, exec.Command("cp", k.builds[k.upgrades%len(k.builds)], next).Run())
	must(k.t, os.Rename(next, k.args[0]))
	k.upgrades++
}

// Write implements io.Writer, for the log.
func (k *mountKeeper) Write(p []byte) (int, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.log.Write(p)
}

// run runs one process that holds the mount, with what the one before left, and says whether another one is to follow.
func (k *mountKeeper) run() (again bool) {
	k.mu.Lock()
	var names []string
	cmd := exec.Command("/bin/sh", append([]string{"-c", `LISTEN_PID=$$ exec "$0" "$@"`}, k.args...)...)
	for name, file := range k.stored {
		names = append(names, name)
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	cmd.Env = environment("NOTIFY_SOCKET="+k.path, "WATCHDOG_USEC=40000000", fmt.Sprintf("LISTEN_FDS=%d", len(names)), "LISTEN_FDNAMES="+strings.Join(names, ":"))
	cmd.Stdout, cmd.Stderr = k, k
	cmd.WaitDelay = 10 * time.Second // its child has the same output
	err := cmd.Start()
	k.holder = cmd
	k.mu.Unlock()
	if err != nil {
		k.t.Error(err)
		return false
	}
	cmd.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.stopping
}

// listen does what the mount asks for.
func (k *mountKeeper) listen() {
	for buf, rights := make([]byte, 4096), make([]byte, 256); ; {
		n, more, _, _, err := k.conn.ReadMsgUnix(buf, rights)
		if err != nil {
			return
		}
		text := string(buf[:n])
		_, name, _ := strings.Cut(text, "FDNAME=")
		k.mu.Lock()
		switch {
		case strings.HasPrefix(text, "FDSTORE=1"):
			for _, fd := range received(rights[:more]) {
				k.stored[name] = os.NewFile(uintptr(fd), name)
			}
		case strings.HasPrefix(text, "FDSTOREREMOVE=1") && k.stored[name] != nil:
			k.stored[name].Close()
			delete(k.stored, name)
		case strings.HasPrefix(text, "READY=1"):
			select {
			case k.ready <- struct{}{}:
			default:
			}
		}
		k.mu.Unlock()
	}
}

func received(rights []byte) (fds []int) {
	messages, _ := unix.ParseSocketControlMessage(rights)
	for _, m := range messages {
		more, _ := unix.ParseUnixRights(&m)
		fds = append(fds, more...)
	}
	return fds
}

func (k *mountKeeper) awaitReady(when string) {
	k.t.Helper()
	select {
	case <-k.ready:
	case <-time.After(wait.Limit):
		k.t.Fatalf("%s: the mount is not ready within 30 s", when)
	}
}

// disturb does something to a process, and waits until another one serves the mount.
func (k *mountKeeper) disturb(f mountFault) {
	k.t.Helper()
	k.mu.Lock()
	pid := k.holder.Process.Pid
	k.mu.Unlock()
	if !f.holder {
		pid = k.server()
	}
	switch {
	case f.upgraded:
		k.install()
	case f.broken:
		must(k.t, os.Remove(k.args[0]))
		must(k.t, os.Symlink("/bin/false", k.args[0]))
		defer k.install()
	}
	began := time.Now()
	if f.group != "" {
		must(k.t, os.WriteFile(filepath.Join(f.group, "cgroup.procs"), fmt.Append(nil, pid), 0))
	} else {
		must(k.t, syscall.Kill(pid, f.signal))
	}
	k.awaitReady(f.name)
	k.t.Logf("%s: %d ms until the next one was ready", f.name, time.Since(began).Milliseconds())
	if f.upgraded {
		installed, err := os.Stat(k.args[0])
		must(k.t, err)
		runs, err := os.Stat(fmt.Sprintf("/proc/%d/exe", k.server()))
		if err != nil || !os.SameFile(installed, runs) {
			k.t.Errorf("after an upgrade another program serves the mount: %v", err)
		}
	}
}

// server is the process that serves the mount.
func (k *mountKeeper) server() int {
	k.t.Helper()
	k.mu.Lock()
	holder := k.holder.Process.Pid
	k.mu.Unlock()
	var servers []int
	wait.Until(k.t, "a process serves the mount", func() bool {
		servers = children(holder)
		return len(servers) == 1
	})
	return servers[0]
}

// mountUserEnv makes the test binary a program that uses a mount: its folder and that with the same files. A page that is read from
// mapped memory stops all of a Go program until it is there, and the test must go on.
const mountUserEnv = "GOOSEFS_E2E_MOUNT_USER"

type mountUser struct {
	t    *testing.T
	cmd  *exec.Cmd
	stop func() error
	said *bufio.Scanner
}

func startMountUser(t *testing.T, mounted, source string, seed int) *mountUser {
	u := &mountUser{t: t, cmd: exec.Command("/proc/self/exe")}
	u.cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d:%s:%s", mountUserEnv, seed, mounted, source))
	in, err := u.cmd.StdinPipe()
	must(t, err)
	out, err := u.cmd.StdoutPipe()
	must(t, err)
	u.cmd.Stderr = os.Stderr
	u.stop, u.said = in.Close, bufio.NewScanner(out)
	must(t, u.cmd.Start())
	t.Cleanup(func() { u.cmd.Process.Kill() })
	return u
}

// end has the program stop, and wants no failure of it.
func (u *mountUser) end() {
	u.t.Helper()
	u.stop()
	for u.said.Scan() {
		if text, ok := strings.CutPrefix(u.said.Text(), "failed: "); ok {
			u.t.Error(text)
		} else {
			u.t.Log(u.said.Text())
		}
	}
	if err := u.cmd.Wait(); err != nil {
		u.t.Errorf("a program that used the mount: %v", err)
	}
}

// useMount is such a program. It ends with its standard input.
func useMount(what string) int {
	parts := strings.SplitN(what, ":", 3)
	var seed uint64
	fmt.Sscan(parts[0], &seed)
	mounted, source := parts[1], parts[2]
	r := rand.New(rand.NewPCG(seed, 5))
	var files, dirs []string
	filepath.WalkDir(source, func(at string, d fs.DirEntry, err error) error {
		name, _ := filepath.Rel(source, at)
		if name == writtenDir {
			return fs.SkipDir
		}
		if d.IsDir() {
			dirs = append(dirs, name)
		} else {
			files = append(files, name)
		}
		return err
	})
	over := make(chan struct{})
	go func() {
		defer close(over)
		os.Stdin.Read(make([]byte, 1))
	}()
	held, err := os.Open(filepath.Join(mounted, "large/a"))
	if err != nil {
		fmt.Println("failed:", err)
		return 1
	}
	defer held.Close()
	w, err := newMountWriter(filepath.Join(mounted, writtenDir), seed)
	if err != nil {
		fmt.Println("failed:", err)
		return 1
	}
	calls, longest := 0, time.Duration(0)
	for {
		select {
		case <-over:
			if err := errors.Join(w.open.close(), w.end()); err != nil {
				fmt.Println("failed:", err)
			}
			fmt.Printf("%d uses, the longest took %d ms\n", calls, longest.Milliseconds())
			return 0
		default:
		}
		name, dir := files[r.IntN(len(files))], dirs[r.IntN(len(dirs))]
		want, err := os.ReadFile(filepath.Join(source, name))
		if err != nil {
			fmt.Println("failed:", err)
			return 1
		}
		began := time.Now()
		switch r.IntN(11) {
		case 0:
			err = sameBytes(want, func() ([]byte, error) { return os.ReadFile(filepath.Join(mounted, name)) })
		case 1:
			err = sameMapped(want, filepath.Join(mounted, name))
		case 2:
			want, _ = os.ReadFile(filepath.Join(source, "large/a"))
			off := r.IntN(len(want) - 1)
			want = want[off:min(len(want), off+200_000)]
			err = sameBytes(want, func() ([]byte, error) {
				got := make([]byte, len(want))
				_, err := held.ReadAt(got, int64(off))
				return got, err
			})
		case 3:
			err = sameNames(filepath.Join(source, dir), filepath.Join(mounted, dir))
		case 4:
			var info fs.FileInfo
			if info, err = os.Stat(filepath.Join(mounted, name)); err == nil && info.Size() != int64(len(want)) {
				err = fmt.Errorf("%s has %d bytes, not %d", name, info.Size(), len(want))
			}
		case 5:
			err = w.save(r)
		case 6:
			err = w.log()
		case 7:
			err = w.move()
		case 8:
			err = w.lock()
		case 9:
			err = w.open.use(r)
		case 10:
			err = w.unpack(r)
		}
		calls, longest = calls+1, max(longest, time.Since(began))
		if err != nil {
			fmt.Println("failed:", err)
		}
	}
}

func sameBytes(want []byte, read func() ([]byte, error)) error {
	got, err := read()
	if err == nil && !bytes.Equal(got, want) {
		err = fmt.Errorf("%d bytes, and not the %d that it has", len(got), len(want))
	}
	return err
}

// sameMapped compares a file that is mapped into memory. The kernel is to have none of its pages.
func sameMapped(want []byte, name string) error {
	f, err := os.Open(name)
	if err != nil || len(want) == 0 {
		return err
	}
	defer f.Close()
	unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	got, err := unix.Mmap(int(f.Fd()), 0, len(want), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return fmt.Errorf("map %s: %w", name, err)
	}
	defer unix.Munmap(got)
	return sameBytes(want, func() ([]byte, error) { return got, nil })
}

func sameNames(source, mounted string) error {
	names := func(dir string) (all []string, err error) {
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			all = append(all, e.Name())
		}
		return all, err
	}
	want, err := names(source)
	got, gotErr := names(mounted)
	if err = errors.Join(err, gotErr); err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("%s has %q, not %q", mounted, got, want)
	}
	return err
}
