package fuse

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/proc"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// These, set to a folder, make the test binary hold a mount there and start processes that serve it, or be one of those.
const (
	keepEnv  = "GOOSEFS_FUSE_TEST_KEEP"
	serveEnv = "GOOSEFS_FUSE_TEST_SERVE"
)

const (
	servedDirs, servedFiles = 4, 30
	largeServed             = 3 << 20
)

func servedBytes(name string, n int) []byte {
	return bytes.Repeat([]byte(name+"\n"), n/(len(name)+1)+1)[:n]
}

// servedTree is the same in all processes, but for the names in /inbox, which a file lists. One of its files is on a disk.
func servedTree(dir string) *diskTree {
	tree := newDiskTree()
	for d := range servedDirs {
		for f := range servedFiles {
			name := fmt.Sprintf("/d%d/file-%02d", d, f)
			tree.put(name, servedBytes(name, 1000+f*7919))
		}
	}
	tree.disk.paths[tree.put("/large", servedBytes("/large", largeServed))] = filepath.Join(dir, "large")
	tree.put("/streamed", servedBytes("/streamed", largeServed))
	inbox, _ := os.ReadFile(filepath.Join(dir, "inbox"))
	tree.mkdir("/inbox")
	for _, name := range strings.Fields(string(inbox)) {
		tree.put("/inbox/"+name, nil)
	}
	return tree
}

// keepMount mounts at dir/at, and starts one process after the other that serves the mount, until it is unmounted.
func keepMount(dir string) int {
	c, err := Attach(context.Background(), servedTree(dir), filepath.Join(dir, "at"), Options{})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	for {
		cmd := exec.Command("/proc/self/exe")
		cmd.Env = []string{serveEnv + "=" + dir}
		cmd.ExtraFiles = []*os.File{c.Device, c.Kept}
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Start(); err != nil {
			fmt.Println(err)
			return 1
		}
		if endsWell(cmd) {
			return 0
		}
	}
}

// endsWell waits for a process that serves the mount. One that is killed while it tells the kernel of a name cannot end before the next
// has answered a request, so it is not waited for.
func endsWell(cmd *exec.Cmd) bool {
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for stuck := 0; stuck < 2; {
		select {
		case err := <-ended:
			return err == nil
		case <-time.After(100 * time.Millisecond):
		}
		if stuck++; proc.ServerStateOf(cmd.Process.Pid) != proc.Stuck {
			stuck = 0
		}
	}
	return false
}

func serveMount(dir string) int {
	c := &Connection{Point: filepath.Join(dir, "at"), Device: os.NewFile(3, "device"), Kept: os.NewFile(4, "kept")}
	m, err := Serve(context.Background(), servedTree(dir), c, Options{Log: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	fmt.Println("serving", os.Getpid())
	if err := m.Wait(); err != nil {
		return 1
	}
	return 0
}

// startKeeper has [keepMount] run until the test ends. serving waits for the next process, and returns its id.
func startKeeper(t *testing.T, dir string) (at string, serving func() int) {
	needFuse(t)
	needRoot(t)
	at = filepath.Join(dir, "at")
	if err := os.Mkdir(at, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "large"), servedBytes("/large", largeServed), 0o644); err != nil {
		t.Fatal(err)
	}
	keeper := exec.Command("/proc/self/exe")
	keeper.Env = []string{keepEnv + "=" + dir}
	var log safeBuilder
	keeper.Stderr = &log
	out, err := keeper.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := keeper.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		unix.Unmount(at, unix.MNT_DETACH)
		if err := keeper.Wait(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(log.String())
		}
	})
	lines := bufio.NewScanner(out)
	return at, func() int {
		for lines.Scan() {
			if text, ok := strings.CutPrefix(lines.Text(), "serving "); ok {
				if pid, err := strconv.Atoi(text); err == nil {
					return pid
				}
			}
			t.Log(lines.Text())
		}
		t.Fatal("nobody serves the mount")
		return 0
	}
}

// The processes that serve a mount are killed, one after the other. Programs that read, list and look notice nothing.
func TestTakeover(t *testing.T) {
	at, serving := startKeeper(t, t.TempDir())
	pid := serving()

	ctx, stop := context.WithCancel(t.Context())
	var users sync.WaitGroup
	for i := range 4 {
		users.Go(func() { useServed(ctx, t, at, uint64(i)) })
	}
	const kills = 12
	for range kills {
		time.Sleep(60 * time.Millisecond)
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		pid = serving()
	}
	stop()
	users.Wait()
}

// useServed uses the mount until ctx ends, and checks each byte.
func useServed(ctx context.Context, t *testing.T, at string, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	held := map[string]*os.File{}
	for _, name := range []string{"/large", "/streamed", "/d1/file-09"} {
		f, err := os.Open(at + name)
		if err != nil {
			t.Error(err)
			return
		}
		defer f.Close()
		held[name] = f
	}
	check := func(what string, got, want []byte, err error) {
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes of %d, %v", what, len(got), len(want), err)
		}
	}
	for ctx.Err() == nil && !t.Failed() {
		d, f := r.IntN(servedDirs), r.IntN(servedFiles)
		name := fmt.Sprintf("/d%d/file-%02d", d, f)
		switch r.IntN(6) {
		case 0, 1:
			got, err := os.ReadFile(at + name)
			check("read "+name, got, servedBytes(name, 1000+f*7919), err)
		case 2, 3:
			for name, file := range held {
				size := largeServed
				if name == "/d1/file-09" {
					size = 1000 + 9*7919
				}
				off := r.IntN(size)
				got := make([]byte, min(100_000, size-off))
				n, err := file.ReadAt(got, int64(off))
				if err == io.EOF {
					err = nil
				}
				check(fmt.Sprintf("read on in %s at %d", name, off), got[:n], servedBytes(name, size)[off:][:len(got)], err)
			}
		case 4:
			names := listInPieces(t, fmt.Sprintf("%s/d%d", at, d))
			if len(names) != servedFiles || names[f] != filepath.Base(name) {
				t.Errorf("listed %q", names)
			}
		case 5:
			if info, err := os.Stat(at + name); err != nil || info.Size() != int64(1000+f*7919) {
				t.Errorf("stat %s: %v, %v", name, info, err)
			}
			f, err := os.Open(at + "/large") // while others have it open
			if err != nil {
				t.Error(err)
				return
			}
			f.Close()
		}
	}
}

// listInPieces reads a directory by many calls.
func listInPieces(t *testing.T, dir string) (names []string) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Error(err)
		return nil
	}
	defer unix.Close(fd)
	buf := make([]byte, 300)
	for {
		n, err := unix.ReadDirent(fd, buf)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || n == 0 {
			if err != nil {
				t.Errorf("list %s: %v", dir, err)
			}
			return names
		}
		_, _, names = syscall.ParseDirent(buf[:n], -1, names)
	}
}

// answerInit has a process with some options answer the INIT of a kernel that offers everything. It returns the options that the process
// goes on with, and what the kernel receives.
func answerInit(t *testing.T, k *kept, o Options) (adopted Options, differing []string, sent initReply, err error) {
	t.Helper()
	offer := gofuse.InitIn{Major: 7, Minor: 40, MaxReadAhead: 128 << 10, Flags: 1<<32 - 1, Flags2: 1<<32 - 1}
	offer.Length, offer.Opcode, offer.Unique = uint32(binary.Size(offer)), 26, 2
	n, err := binary.Encode(k.init[:], binary.NativeEndian, offer)
	if err != nil {
		t.Fatal(err)
	}
	k.initLen.Store(uint32(n))
	if o, _, err = o.WithDefaults(); err != nil {
		t.Fatal(err)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	adopted, differing = k.adopt(o)
	m := &Mounted{opts: adopted, log: o.Log, outlives: true}
	if _, err = k.connect(gofuse.NewDefaultRawFileSystem(), pair[0], m.serverOptions(!adopted.NoOpen)); err == nil {
		sent = make(initReply, len(k.reply))
		n, err = unix.Read(pair[1], sent)
		sent = sent[:max(n, 0)]
	}
	adopted.Log = nil
	return adopted, differing, sent, err
}

func TestSuccessorAdoptsOptions(t *testing.T) {
	all := []Options{{}, {Writable: true}, {ACL: true}, {NoOpen: true}, {Passthrough: -1}, {MaxRead: 64 << 10}, {MaxBackground: 64}}
	for i, first := range all {
		k := newKeptMemory(t)
		want, _, reply, err := answerInit(t, k, first)
		if err != nil {
			t.Fatal(err)
		}
		for j, next := range all {
			got, differing, sent, err := answerInit(t, k, next)
			if err != nil || !reflect.DeepEqual(got, want) || !slices.Equal(sent, reply) || (len(differing) == 0) != (i == j) {
				t.Errorf("options %d after %d: %v; %q differ\n got %+v, %v\nwant %+v, %v", j, i, err, differing, got, sent, want, reply)
			}
		}
	}
}

func TestSuccessorOfAnotherRelease(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*gofuse.InitOut)
		refusal string
	}{
		"minor version":        {func(o *gofuse.InitOut) { o.Minor-- }, ""},
		"read-ahead":           {func(o *gofuse.InitOut) { o.MaxReadAhead = 4096 }, ""},
		"congestion threshold": {func(o *gofuse.InitOut) { o.CongestionThreshold = 5 }, ""},
		"granularity of times": {func(o *gofuse.InitOut) { o.TimeGran = 1000 }, ""},
		"pages":                {func(o *gofuse.InitOut) { o.MaxPages = 4 }, ""},
		"stack depth":          {func(o *gofuse.InitOut) { o.MaxStackDepth = 2 }, ""},
		"request timeout":      {func(o *gofuse.InitOut) { o.RequestTimeout = 60 }, ""},
		"fewer capabilities":   {func(o *gofuse.InitOut) { o.Flags &^= gofuse.CAP_READDIRPLUS_AUTO | gofuse.CAP_PARALLEL_DIROPS }, ""},
		"unknown capability":   {func(o *gofuse.InitOut) { o.Flags |= gofuse.CAP_WRITEBACK_CACHE }, "capabilities (0x10000)"},
		"too large requests":   {func(o *gofuse.InitOut) { o.MaxWrite = 1 << 30 }, "max_pages_limit"},
	} {
		k := newKeptMemory(t)
		if _, _, _, err := answerInit(t, k, Options{}); err != nil {
			t.Fatal(err)
		}
		fields := k.negotiated().fields()
		c.change(fields)
		if _, err := binary.Encode(k.reply[binary.Size(gofuse.OutHeader{}):], binary.NativeEndian, fields); err != nil {
			t.Fatal(err)
		}
		_, _, sent, err := answerInit(t, k, Options{})
		switch {
		case *k.negotiated().fields() != *fields:
			t.Errorf("%s: the record has changed", name)
		case c.refusal == "" && (err != nil || *sent.fields() != *fields):
			t.Errorf("%s: %v; the kernel receives %v", name, err, sent.fields())
		case c.refusal != "" && (!errors.Is(err, syscall.EPROTO) || !strings.Contains(err.Error(), c.refusal)):
			t.Errorf("%s: %v, want %q", name, err, c.refusal)
		}
	}
}
