package released_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/test/program"
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(program.Main(m))
}

// releases runs a test for each release whose folder has such a file, and whose cluster has no TLS.
func releases(t *testing.T, having string, test func(t *testing.T, r *release)) {
	eachRelease(t, having, false, test)
}

// releasesWithToken runs a test for each release whose cluster began with a token.
func releasesWithToken(t *testing.T, test func(t *testing.T, r *release)) {
	eachRelease(t, "state.tar.gz", true, test)
}

func eachRelease(t *testing.T, having string, withToken bool, test func(t *testing.T, r *release)) {
	folders, err := filepath.Glob("testdata/*/" + having)
	folders = slices.DeleteFunc(folders, func(f string) bool { return (&release{dir: filepath.Dir(f)}).hasToken() != withToken })
	if err != nil || len(folders) == 0 {
		t.Fatalf("no state of a release: %v", err)
	}
	for _, f := range folders {
		dir := filepath.Dir(f)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			reserveAddresses(t)
			test(t, &release{t: t, program: program.Path(t, "a master and a worker"), dir: dir, home: t.TempDir()})
		})
	}
}

// reserveAddresses waits until no other run of these tests, such as that of another stage, uses the addresses that the releases have stored.
// The lock is an abstract socket, which belongs to the same network as they do, and ends with its process.
func reserveAddresses(t *testing.T) {
	for ; ; time.Sleep(20 * time.Millisecond) {
		lock, err := net.Listen("unix", "@goosefs-released-addresses")
		if err == nil {
			t.Cleanup(func() { lock.Close() })
			return
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatal(err)
		}
	}
}

// TestState opens the folders of a master and a worker, and reads every file that was cached. Before that the master goes on with
// the journal, in the format of today, and opens it again.
func TestState(t *testing.T) {
	releases(t, "namespaces.txt", func(t *testing.T, r *release) {
		r.unpack("master.tar.gz")
		r.unpack("worker.tar.gz")
		stop := r.start("master")
		r.startWorker()
		r.run("fs", "distributedLoad", "/dir/must")
		stop()
		r.start("master")
		for _, f := range r.files() {
			if f.written == "THROUGH" {
				continue // only in the under file system
			}
			sum := sha256.Sum256([]byte(r.run("fs", "cat", f.path)))
			if hex.EncodeToString(sum[:]) != f.sum {
				t.Errorf("%s (%s, %d bytes) reads wrong: sha256 %x, not %s", f.path, f.written, f.size, sum, f.sum)
			}
		}
		if names := strings.Count(r.run("fs", "ls", "/names"), "\n"); names != 300 {
			t.Errorf("/names has %d entries, not 300", names)
		}
		r.compareNamespace()
	})
}

// TestBackup begins a new cluster from a backup. Workers drop what they had for another cluster, so only names and
// lengths are compared.
func TestBackup(t *testing.T) {
	releases(t, "namespaces.txt", func(t *testing.T, r *release) {
		backup, err := filepath.Abs(filepath.Join(r.dir, "backup.gz"))
		if err != nil {
			t.Fatal(err)
		}
		r.start("master", "--restore", backup)
		r.startWorker()
		for _, f := range r.files() {
			if f.path == "/after-backup" || f.path == "/in-the-log-only" {
				continue
			}
			fields := strings.Fields(r.run("fs", "ls", f.path))
			if len(fields) < 4 || fields[3] != strconv.Itoa(f.size) {
				t.Errorf("%s is listed as %q, not with %d bytes", f.path, fields, f.size)
			}
		}
		for _, name := range []string{"/names/n1", "/names/n150", "/names/n300"} {
			r.run("fs", "stat", name)
		}
		r.compareNamespace()
	})
}

// release is a release's state, opened in home by the program.
type release struct {
	t                  *testing.T
	program, dir, home string
	env                []string // of its commands
}

func (r *release) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

type file struct {
	sum, written, path string
	size               int
}

func (r *release) files() []file {
	r.t.Helper()
	var files []file
	for line := range strings.Lines(r.read("files.txt")) {
		f := strings.SplitN(strings.TrimSpace(line), " ", 4)
		size, err := strconv.Atoi(f[1])
		if err != nil {
			r.t.Fatal(err)
		}
		files = append(files, file{sum: f[0], size: size, written: f[2], path: f[3]})
	}
	if len(files) < 10 {
		r.t.Fatalf("only %d files to compare", len(files))
	}
	return files
}

func (r *release) read(name string) string {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, name))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

// compareNamespace compares access control lists and namespaces.
func (r *release) compareNamespace() {
	r.t.Helper()
	if got, want := strings.TrimSpace(r.run("fs", "getfacl", "/dir/deep")), strings.TrimSpace(r.read("acl.txt")); got != want {
		r.t.Errorf("the access control list of /dir/deep is\n%s\nnot\n%s", got, want)
	}
	listed := r.run("ns", "ls")
	for line := range strings.Lines(r.read("namespaces.txt")) {
		name, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		found := false
		for row := range strings.Lines(listed) {
			f := strings.Fields(row)
			found = found || len(f) > 1 && f[0] == name && f[1] == path
		}
		if !found {
			r.t.Errorf("namespace %s at %s is missing in\n%s", name, path, listed)
		}
	}
}

// command is the program with the release's configuration.
func (r *release) command(args ...string) *exec.Cmd {
	conf, err := filepath.Abs(r.dir)
	if err != nil {
		r.t.Fatal(err)
	}
	cmd := exec.Command(r.program, args...)
	cmd.Env = slices.Concat(os.Environ(), []string{"GOOSEFS_CONF_DIR=" + conf, "TZ=UTC", "AWS_EC2_METADATA_DISABLED=true"}, r.env)
	cmd.Dir = r.home
	return cmd
}

// run runs a command that must succeed, and returns what it prints.
func (r *release) run(args ...string) string {
	r.t.Helper()
	var stderr bytes.Buffer
	cmd := r.command(args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		r.t.Errorf("goosefs %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

func (r *release) startWorker() { r.t.Helper(); r.startWorkerIn("worker") }

// startWorkerIn starts a worker in a folder below home, and returns when the master knows one.
func (r *release) startWorkerIn(folder string) (stop func()) {
	r.t.Helper()
	dir := filepath.Join(r.home, folder)
	stop = r.start("worker", "-Dgoosefs.work.dir="+dir, "-Dgoosefs.worker.tieredstore.level0.dirs.path="+filepath.Join(dir, "cache"))
	r.awaitWorker()
	return stop
}

// awaitWorker returns when the master knows a worker.
func (r *release) awaitWorker() {
	r.t.Helper()
	quota := strings.TrimSpace(r.run("getConf", "--unit", "B", "goosefs.worker.tieredstore.level0.dirs.quota"))
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if out, err := r.command("fs", "getCapacityBytes").Output(); err == nil && strings.Contains(string(out), quota) {
			return
		}
		if time.Now().After(end) {
			r.t.Fatal("the master does not know the worker after a minute")
		}
	}
}

// start starts a role in its own folder below home. It ends by stop, or with the test.
func (r *release) start(role string, args ...string) (stop func()) {
	r.t.Helper()
	if r.hasQuorum() { // the worker and the mount have stored the addresses of the others
		args = append([]string{"--masters", r.masters()[0]}, args...)
	}
	return r.background(role, r.command(append([]string{role, "-Dgoosefs.work.dir=" + filepath.Join(r.home, role)}, args...)...))
}

// background starts the process of a role. It ends by stop, or with the test.
func (r *release) background(role string, cmd *exec.Cmd) (stop func()) {
	r.t.Helper()
	out := &program.Output{}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil || r.t.Failed() {
			r.t.Errorf("the %s ended with %v:\n%s", role, err, out.Tail(30))
		}
	})
	r.t.Cleanup(stop)
	return stop
}

// unpack unpacks an archive into home: all of it, or the names with some prefixes. Zeros become holes: a log is mostly that.
func (r *release) unpack(name string, prefixes ...string) {
	r.t.Helper()
	if err := unpack(filepath.Join(r.dir, name), r.home, prefixes...); err != nil {
		r.t.Fatalf("%s: %v", name, err)
	}
}

func unpack(archive, to string, prefixes ...string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	plain, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	in := tar.NewReader(plain)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(h.Name, p) }) {
			continue
		}
		path := filepath.Join(to, filepath.FromSlash(h.Name))
		switch h.Typeflag {
		case tar.TypeSymlink:
			continue // only a source that is a folder has them, and that is not opened
		case tar.TypeDir:
			err = os.MkdirAll(path, 0o700)
		default:
			err = writeSparse(path, in, h.Size)
		}
		for key, value := range h.PAXRecords {
			if name, is := strings.CutPrefix(key, "SCHILY.xattr."); is && err == nil {
				err = syscall.Setxattr(path, name, []byte(value), 0)
			}
		}
		if err == nil {
			err = os.Chtimes(path, h.ModTime, h.ModTime)
		}
		if err != nil {
			return err
		}
	}
}

func writeSparse(path string, in io.Reader, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		return err
	}
	buffer, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); at < size; {
		n, err := io.ReadFull(in, buffer[:min(int64(len(buffer)), size-at)])
		if err != nil {
			return err
		}
		if !bytes.Equal(buffer[:n], zeros[:n]) {
			if _, err := f.WriteAt(buffer[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
	}
	return f.Close()
}
