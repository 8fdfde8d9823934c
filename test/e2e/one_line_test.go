package e2e_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/s3test"
	"goosefs/test/wait"
)

// oneLine is a bucket behind a proxy, and a home folder for goosefs mount.
type oneLine struct {
	t                     *testing.T
	program, home, bucket string
	source, endpoint      string
	store                 *s3test.Gateway
	fetched               atomic.Int64              // requests for the bytes of objects
	down                  atomic.Bool               // nothing is answered
	gate                  atomic.Pointer[chan bool] // writes wait for it, and fail if it is closed
}

func newOneLine(t *testing.T) *oneLine {
	o := &oneLine{t: t, program: executable(t)}
	need.Mount(t)
	o.store, o.home = s3test.Start(t, false), publicDir(t)
	o.bucket = o.store.Bucket(t)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: o.store.Endpoint})
		r.Out.Host = r.In.Host // it is signed
	}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if o.down.Load() {
			panic(http.ErrAbortHandler)
		}
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/p/") {
			o.fetched.Add(1)
		}
		if gate := o.gate.Load(); gate != nil && r.Method != http.MethodGet && r.Method != http.MethodHead {
			if passes := <-*gate; !passes {
				http.Error(w, "try again", http.StatusServiceUnavailable)
				return
			}
			*gate <- true // the next one, too
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	o.source, o.endpoint = "s3://"+o.bucket+"/p", server.URL
	t.Cleanup(func() {
		o.release()
		for _, point := range []string{"a", "b"} {
			run(t, o.command("umount", point)) // which waits for the process
			if mountedAt(o.path(point)) != "" {
				unmount(o.path(point))
			}
		}
	})
	o.put("file", []byte("old"))
	return o
}

func (o *oneLine) path(names ...string) string {
	return filepath.Join(append([]string{o.home}, names...)...)
}

func (o *oneLine) put(name string, data []byte) {
	must(o.t, o.store.Put(o.t.Context(), o.bucket, "p/"+name, data))
}

func (o *oneLine) hold() { o.gate.Store(new(make(chan bool, 1))) }

func (o *oneLine) release() {
	if gate := o.gate.Swap(nil); gate != nil {
		*gate <- true
	}
}

// drop fails the writes that were held.
func (o *oneLine) drop() { close(*o.gate.Swap(nil)) }

// command has the usual variables of a bucket, and settings of a cluster that must not count.
func (o *oneLine) command(args ...string) *exec.Cmd {
	cmd := exec.Command(o.program, args...)
	cmd.Dir, cmd.Env = o.home, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + o.home, "AWS_EC2_METADATA_DISABLED=true", "AWS_ENDPOINT_URL=" + o.endpoint,
		"AWS_ACCESS_KEY_ID=" + o.store.Key, "AWS_SECRET_ACCESS_KEY=" + o.store.Secret, "GOOSEFS_JAVA_OPTS=-Dgoosefs.master.journal.folder=/dev/null/journal"}
	return cmd
}

func (o *oneLine) mounting(point string, more ...string) *exec.Cmd {
	return o.command(append([]string{"mount", "--cache", "cache", o.source, point, "--size", "64M"}, more...)...)
}

// expect runs a command, and wants an exit code and a text.
func (o *oneLine) expect(cmd *exec.Cmd, code int, says string) {
	o.t.Helper()
	if r := run(o.t, cmd); r.code != code || !strings.Contains(r.stdout+r.stderr, says) {
		o.t.Fatalf("%s: exit code %d, want %d and %q:\n%s%s", cmd, r.code, code, says, r.stdout, r.stderr)
	}
}

// write writes a small file and a large one, which take different ways. arrived checks the bucket.
func (o *oneLine) write(point string, seed byte) (arrived func()) {
	o.t.Helper()
	data := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{seed}).Read(data)
	files := map[string][]byte{fmt.Sprint("small", seed): data[:100], fmt.Sprint("large", seed): data}
	for name, data := range files {
		must(o.t, os.WriteFile(o.path(point, name), data, 0o644))
	}
	return func() {
		o.t.Helper()
		for name, want := range files {
			if got, err := o.store.Get(o.t.Context(), o.bucket, "p/"+name); err != nil || !bytes.Equal(got, want) {
				o.t.Fatalf("the bucket has %d bytes of %s, want %d: %v", len(got), name, len(want), err)
			}
		}
	}
}

// server is the folder of the first mount, and the process that has it.
func (o *oneLine) server() (dir string, pid int) {
	o.t.Helper()
	found, _ := filepath.Glob(o.path("cache", "*.0"))
	if len(found) != 1 {
		o.t.Fatalf("folders: %v", found)
	}
	text, err := os.ReadFile(filepath.Join(found[0], "mount.json"))
	must(o.t, err)
	var record struct{ PID int }
	if err := json.Unmarshal(text, &record); err != nil || record.PID < 2 {
		o.t.Fatalf("%s: %v", text, err)
	}
	return found[0], record.PID
}

func (o *oneLine) shows(path, want string) bool {
	got, err := os.ReadFile(o.path(path))
	return err == nil && string(got) == want
}

// listensOnTCP says whether a process has a TCP port open.
func listensOnTCP(pid int) bool {
	v4, _ := os.ReadFile("/proc/net/tcp")
	v6, _ := os.ReadFile("/proc/net/tcp6")
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for line := range strings.Lines(string(v4) + string(v6)) {
		const listening = "0A"
		if fields := strings.Fields(line); len(fields) > 9 && fields[3] == listening {
			for _, file := range files {
				if to, _ := os.Readlink(file); to == "socket:["+fields[9]+"]" {
					return true
				}
			}
		}
	}
	return false
}

func TestOneLineReads(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	large := strings.Repeat("large", 1<<19)
	o.put("large", []byte(large))
	o.expect(o.mounting("a"), 0, o.source+" is mounted at "+o.path("a"))
	if !o.shows("a/file", "old") || !o.shows("a/large", large) || o.fetched.Load() == 0 {
		t.Fatal("the mount does not show the bucket")
	}
	if err := os.WriteFile(o.path("a", "new"), nil, 0o644); errnoOf(err) != syscall.EROFS {
		t.Errorf("a write without -o rw: %v", err)
	}
	if _, pid := o.server(); listensOnTCP(pid) || !listensOnTCP(os.Getpid()) {
		t.Error("the mount has a TCP port, or the proxy's is not found")
	}
	open, err := os.Open(o.path("a", "file"))
	must(t, err)
	o.expect(o.command("umount", "a"), 1, "is in use")
	open.Close()
	o.expect(o.command("umount", "a"), 0, "")
	o.expect(o.command("umount", "a"), 1, "nothing is mounted")

	o.fetched.Store(0)
	o.expect(o.mounting("b", "--refresh", "200ms"), 0, "is mounted")
	if !o.shows("b/file", "old") || !o.shows("b/large", large) || o.fetched.Load() != 0 {
		t.Errorf("the second start has fetched %d times, or shows other files", o.fetched.Load())
	}
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted") // beside it
	must(t, os.WriteFile(o.path("a", "file"), []byte("new"), 0o644))
	must(t, os.Rename(o.path("a", "large"), o.path("a", "moved")))
	o.expect(o.command("umount", "a"), 0, "")
	wait.Until(t, "the other mount shows the changes", func() bool {
		_, err := os.Stat(o.path("b", "large"))
		return os.IsNotExist(err) && o.shows("b/file", "new") && o.shows("b/moved", large)
	})
}

func TestOneLineRefuses(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	wrongKey := o.mounting("a")
	wrongKey.Env = append(wrongKey.Env, "AWS_SECRET_ACCESS_KEY=wrong")
	o.expect(wrongKey, 1, "SignatureDoesNotMatch")
	must(t, os.MkdirAll(o.path("full", "of"), 0o755))
	o.expect(o.mounting("full"), 1, "the mount point is not empty")
	o.expect(o.mounting("a", "-o", "wr"), 2, "no such option")
	o.expect(o.command("mount", "s3:/bucket", "a"), 2, "neither a folder nor a URI")
	o.expect(o.mounting("a", "--cache", "a/cache"), 1, "is inside of the mount point")
	for source, says := range map[string]string{
		"s3://no-such-bucket": "no bucket no-such-bucket", o.source + "/file": "it is a file", "ftp://host/": "not supported",
		"none": "no such file or directory", ".": "inside of each other",
	} {
		o.source = source
		o.expect(o.mounting("a"), 1, says)
	}
	if left, err := os.ReadDir(o.path("cache")); len(left) > 0 || err != nil || mountedAt(o.path("a")) != "" {
		t.Errorf("left %v, %v, or a mount", left, err)
	}
}

// However a mount ends, the bucket gets what was written.
func TestOneLineLosesNoWrite(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	const progress = "waiting for the under file system: "
	waits := func(p *program.Process) {
		t.Helper()
		p.Await(t, progress)
		o.release()
		if code := p.Wait(t); code != 0 {
			t.Fatalf("%s: exit code %d", p.Name, code)
		}
	}

	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	o.hold()
	arrived := o.write("a", 1)
	waits(program.Start(t, "umount", o.command("umount", "a")))
	arrived()

	p := program.Start(t, "foreground", o.mounting("a", "-o", "rw", "--foreground"))
	p.Await(t, "is mounted")
	o.hold()
	arrived = o.write("a", 2)
	p.Signal(syscall.SIGTERM)
	waits(p)
	arrived()

	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	o.hold()
	arrived = o.write("a", 3)
	must(t, unmount(o.path("a")))
	dir, _ := o.server()
	wait.Until(t, "the process notices the unmount", func() bool {
		record, _ := os.ReadFile(filepath.Join(dir, "mount.json"))
		return bytes.Contains(record, []byte(progress))
	})
	waits(program.Start(t, "the next mount", o.mounting("a", "-o", "rw")))
	arrived()

	o.hold()
	arrived = o.write("a", 4)
	_, pid := o.server()
	must(t, syscall.Kill(pid, syscall.SIGKILL))
	wait.Until(t, "the mount is dead", func() bool { return syscall.Statfs(o.path("a"), new(syscall.Statfs_t)) == syscall.ENOTCONN })
	o.drop()
	o.expect(o.mounting("a"), 0, "is mounted") // read-only
	o.expect(o.command("umount", "a"), 0, "")
	arrived()
}

// Nobody is told that all is stored when the mount has died.
func TestOneLineUnmountsADeadMount(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	must(t, os.Symlink("a", o.path("link")))
	for options, code := range map[string]int{"rw": 1, "ro": 0} {
		o.expect(o.mounting("a", "-o", options), 0, "is mounted")
		_, pid := o.server()
		must(t, syscall.Kill(pid, syscall.SIGKILL))
		wait.Until(t, "the mount is dead", func() bool { return syscall.Statfs(o.path("a"), new(syscall.Statfs_t)) == syscall.ENOTCONN })
		o.expect(o.command("umount", "link/"), code, strings.Repeat("changes may not have reached", code))
	}
}

// While the store is down, what is cached is read, also after a new start.
func TestOneLineOutlivesItsStore(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	o.expect(o.mounting("a"), 0, "is mounted")
	if _, err := os.ReadDir(o.path("a")); err != nil || !o.shows("a/file", "old") {
		t.Fatalf("the mount does not show the bucket: %v", err)
	}
	o.expect(o.command("umount", "a"), 0, "")
	o.down.Store(true)
	o.expect(o.mounting("a", "--refresh", "2ms"), 0, "shows what is cached")
	if !o.shows("a/file", "old") {
		t.Error("a cached file cannot be read")
	}
}

func TestOneLineKeepsAConflict(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	o.expect(o.mounting("a", "-o", "rw,refresh=never"), 0, "is mounted")
	if !o.shows("a/file", "old") {
		t.Fatal("the mount does not show the bucket")
	}
	o.put("file", []byte("theirs"))
	must(t, os.WriteFile(o.path("a", "file"), []byte("ours"), 0o644))
	o.expect(o.command("umount", "a"), 1, "another program has written /file")
	o.expect(o.mounting("a"), 0, "has left 1 pending change")
	dir, _ := o.server()
	resolve := o.command("fs", "resolve", "--keep", "goosefs", "/")
	resolve.Env = append(resolve.Env, "GOOSEFS_CONF_DIR="+dir)
	o.expect(resolve, 0, "put /file")
	o.expect(o.command("umount", "a"), 0, "")
	if got, err := o.store.Get(t.Context(), o.bucket, "p/file"); string(got) != "ours" {
		t.Errorf("the bucket has %q, %v", got, err)
	}
}

// asUser sets up, in a namespace of mounts, a host with the helpers of the packages and two users who may use FUSE. Then the first user
// mounts the bucket, and root mounts that user's master like a cluster.
const asUser = dropMounts + `
cp "$PROGRAM" goosefs
mkdir dev sbin ann fstab-bucket fstab-cluster
chown 4321:4321 ann
mount -n -t tmpfs none dev
mknod -m 666 dev/fuse c 10 229
mount -n --bind dev/fuse /dev/fuse
{ cat /etc/passwd; echo "ann:x:4321:4321::$HOME/ann:/bin/sh"; } >passwd
mount -n --bind passwd /etc/passwd
ln -s "$HOME/goosefs" sbin/mount.goosefs
ln -s "$HOME/goosefs" sbin/umount.fuse.goosefs-fuse
mount -n --bind sbin /sbin
unset GOOSEFS_JAVA_OPTS
ann() { HOME=$HOME/ann setpriv --reuid 4321 --regid 4321 --clear-groups "$@"; }
bob() { setpriv --reuid 4322 --regid 4322 --clear-groups "$@"; }
trap 'set +e; ./goosefs umount fstab-bucket; ./goosefs umount fstab-cluster; ann ./goosefs umount ann/data' EXIT

ann ./goosefs mount "$SOURCE" ann/data -o rw
ann sh -c 'echo by a user >ann/data/user'
sockets=$(echo "$HOME"/ann/.cache/goosefs/*/sockets)
chmod 755 ann/.cache ann/.cache/goosefs
master="-Dgoosefs.master.rpc.addresses=127.0.0.1:9200 -Dgoosefs.network.socket.folder=$sockets -Dgoosefs.user.rpc.retry.max.duration=100ms"
if bob cat ann/data/file || bob ./goosefs fs ls / $master; then exit 3; fi

cat >fstab <<END
$SOURCE $HOME/fstab-bucket goosefs defaults,_netdev,nofail,cache=$HOME/cache,size=64M 0 0
goosefs://127.0.0.1:9200/ $HOME/fstab-cluster goosefs ro,_netdev,cache=$HOME/cache,goosefs.network.socket.folder=$sockets 0 0
END
mount -n -a -T fstab
mount -n -a -T fstab
[ "$(bob cat fstab-cluster/user)" = "by a user" ]
if bob cat fstab-bucket/file; then exit 4; fi
echo by root >fstab-bucket/root
umount -n fstab-bucket fstab-cluster
if grep '"pending"' cache/*/mount.json; then exit 5; fi
ann ./goosefs umount ann/data
`

func TestOneLineAsUserAndByFstab(t *testing.T) {
	o := newOneLine(t)
	need.Root(t)
	for _, tool := range []string{"unshare", "setpriv", "fusermount3"} {
		_, err := exec.LookPath(tool)
		program.Need(t, err)
	}
	script := exec.Command("unshare", "--mount", "sh", "-exc", asUser)
	script.Dir, script.Env = o.home, append(o.command().Env, "PROGRAM="+o.program, "SOURCE="+o.source)
	o.expect(script, 0, "")
	for name, want := range map[string]string{"user": "by a user\n", "root": "by root\n"} {
		if got, err := o.store.Get(t.Context(), o.bucket, "p/"+name); string(got) != want {
			t.Errorf("the bucket has %q in %s: %v", got, name, err)
		}
	}
}

// A full disk is a problem that status names. Reads go on meanwhile, and writes afterwards.
func TestOneLineOutlivesAFullDisk(t *testing.T) {
	need.Long(t, "runs whole clusters")
	need.Root(t)
	o := newOneLine(t)
	must(t, os.Mkdir(o.path("cache"), 0o700))
	must(t, syscall.Mount("disk", o.path("cache"), "tmpfs", 0, "size=100M,mode=700"))
	t.Cleanup(func() { syscall.Unmount(o.path("cache"), syscall.MNT_DETACH) })
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	if err := os.WriteFile(o.path("cache", "filler"), make([]byte, 100<<20), 0o600); errnoOf(err) != syscall.ENOSPC {
		t.Fatalf("the disk is not full: %v", err)
	}
	wait.Until(t, "status names the disk", func() bool {
		r := run(t, o.command("status", "a"))
		return r.code == 1 && strings.Contains(r.stdout, "is full, so writes wait or fail")
	})
	if !o.shows("a/file", "old") {
		t.Error("a file cannot be read")
	}
	must(t, os.Remove(o.path("cache", "filler")))
	wait.Until(t, "the problem is gone", func() bool { return run(t, o.command("status", "a")).code == 0 })
	arrived := o.write("a", 1)
	o.expect(o.command("umount", "a"), 0, "")
	arrived()
}

// A mount whose master fails stays in place, so that no write lands in the folder below.
func TestOneLineStaysDeadWhenItsMasterFails(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	dir, _ := o.server()
	must(t, os.Rename(filepath.Join(dir, "journal"), filepath.Join(dir, "away")))
	wait.Until(t, "the mount is dead", func() bool { return syscall.Statfs(o.path("a"), new(syscall.Statfs_t)) == syscall.ENOTCONN })
	if err := os.WriteFile(o.path("a", "new"), nil, 0o644); errnoOf(err) != syscall.ENOTCONN {
		t.Errorf("a write gets %v", err)
	}
	must(t, os.Rename(filepath.Join(dir, "away"), filepath.Join(dir, "journal")))
	wait.Until(t, "it is mounted again", func() bool { return run(t, o.mounting("a")).code == 0 })
}
