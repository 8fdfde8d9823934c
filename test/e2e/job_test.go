package e2e_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/standin"
	"goosefs/test/wait"
)

// jobBucket is a bucket that counts the bytes that it sends.
type jobBucket struct {
	*standin.Bucket
	sent    atomic.Int64
	refuses atomic.Int64 // the status of writes below p/out; 0: they succeed
}

func (b *jobBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if status := b.refuses.Load(); status != 0 && r.Method != http.MethodGet && r.Method != http.MethodHead && strings.Contains(r.URL.Path, "/p/out") {
		w.WriteHeader(int(status))
		return
	}
	answer, err := b.RoundTrip(r)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	for name, values := range answer.Header {
		w.Header()[name] = values
	}
	w.WriteHeader(answer.StatusCode)
	if n, _ := io.Copy(w, answer.Body); standin.Parse(r).Op == standin.Get {
		b.sent.Add(n)
	}
}

func newJobBucket() *jobBucket {
	return &jobBucket{Bucket: standin.New(standin.Rules{Conditions: true})}
}

func (b *jobBucket) expect(t *testing.T, key string, want []byte) {
	t.Helper()
	if o := b.Objects()[key]; o == nil || !bytes.Equal(o.Data, want) {
		t.Errorf("the bucket lacks %s with its %d bytes; it has %v", key, len(want), b.Keys())
	}
}

func jobEnvironment(home, endpoint string) []string {
	return []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "AWS_EC2_METADATA_DISABLED=true", "AWS_ENDPOINT_URL=" + endpoint,
		"AWS_REGION=us-east-1", "AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret"}
}

// processesOf returns the command lines of the live processes that have home as their HOME.
func processesOf(home string) (found []string) {
	names, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, name := range names {
		if environ, _ := os.ReadFile(name); bytes.Contains(environ, []byte("HOME="+home+"\x00")) {
			line, _ := os.ReadFile(filepath.Join(filepath.Dir(name), "cmdline"))
			found = append(found, strings.ReplaceAll(string(line), "\x00", " "))
		}
	}
	return found
}

func expectExit(t *testing.T, p *program.Process, code int, says string) {
	t.Helper()
	if got := p.Wait(t); got != code || !strings.Contains(p.Out.String(), says) {
		t.Fatalf("%s: exit code %d, want %d and %q:\n%s", p.Name, got, code, says, p.Out)
	}
}

func TestRunOnOneHost(t *testing.T) {
	need.Long(t, "runs whole clusters")
	bin := executable(t)
	need.Mount(t)
	_, err := exec.LookPath("curl")
	program.Need(t, err)
	home, bucket := publicDir(t), newJobBucket()
	server := httptest.NewServer(bucket)
	t.Cleanup(server.Close)
	t.Cleanup(func() { unmount(filepath.Join(home, "mnt")) })
	bucket.Put("p/in", []byte("input"))
	start := func(script string) *program.Process {
		cmd := exec.Command(bin, "run", "s3://bkt/p", "mnt", "--cache", "cache", "--size", "64M", "-o", "rw", "--", "sh", "-c", script)
		cmd.Dir, cmd.Env = home, jobEnvironment(home, server.URL)
		return program.Start(t, script, cmd)
	}
	expectExit(t, start("cp mnt/in mnt/out1; exit 3"), 3, "is mounted at")
	bucket.expect(t, "p/out1", []byte("input"))
	if left := processesOf(home); len(left) > 0 || mountedAt(filepath.Join(home, "mnt")) != "" {
		t.Errorf("the mount or processes remain: %q", left)
	}

	bucket.refuses.Store(http.StatusServiceUnavailable)
	killed := start("cp mnt/in mnt/out2; echo written; sleep 1000")
	killed.Await(t, "written\n")
	must(t, killed.Signal(syscall.SIGKILL))
	wait.Until(t, "no process remains", func() bool { return len(processesOf(home)) == 0 })
	next := start("kill -USR1 $$")
	next.Await(t, "an earlier mount has left 1 pending change") // a bucket that took it at once could have it before it is counted
	bucket.refuses.Store(0)
	expectExit(t, next, 128+int(syscall.SIGUSR1), "")
	bucket.expect(t, "p/out2", []byte("input"))

	const signed = `curl -sS --aws-sigv4 aws:amz:us-east-1:s3 -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY -H x-amz-content-sha256:UNSIGNED-PAYLOAD $AWS_ENDPOINT_URL_S3/bkt/`
	s3 := exec.Command(bin, "run", "--s3", "s3://bkt/p", "--cache", "cache", "--size", "64M", "-o", "rw", "--",
		"sh", "-ec", signed+"p/in -o copy; "+signed+"p/out4 -T copy; "+signed+"elsewhere -T copy")
	s3.Dir, s3.Env = home, jobEnvironment(home, server.URL)
	expectExit(t, program.Start(t, "s3", s3), 0, "This endpoint serves only s3://bkt/p/")
	bucket.expect(t, "p/out4", []byte("input"))

	// After a conflict, the program that the message names decides it, also where the variables name another cluster.
	run := func(mode, script string) *program.Process {
		cmd := exec.Command(bin, "run", "s3://bkt/p", mode, "--cache", "cache", "--size", "64M", "-o", "rw", "--", "sh", "-ec", script)
		cmd.Dir, cmd.Env = home, append(jobEnvironment(home, server.URL), "G="+bin, "GOOSEFS_CONF_DIR="+home)
		return program.Start(t, script, cmd)
	}
	conflict := run("mnt", "exec 3>>mnt/in; echo mine >&3; echo written; until [ -e go ]; do sleep 0.05; done; exec 3>&-")
	conflict.Await(t, "written\n")
	bucket.Put("p/in", []byte("theirs"))
	must(t, os.WriteFile(filepath.Join(home, "go"), nil, 0o644))
	expectExit(t, conflict, 125, "after --:\n    goosefs fs resolve ")
	expectExit(t, run("mnt", "$G fs resolve --keep store /; $G fs cat $PWD/mnt/out1 >read; cmp read copy"), 0, "Dropped 1")
	bucket.expect(t, "p/in", []byte("theirs"))
	const others = `echo goosefs.user.rpc.retry.max.duration=never >other; $G fs --config other ls / && exit 1; GOOSEFS_CONFIG_FILE=other $G fs ls / && exit 1; `
	const version2 = `curl -sS "$AWS_ENDPOINT_URL_S3/bkt/p/in?AWSAccessKeyId=$AWS_ACCESS_KEY_ID&Signature=x&Expires=1" | grep s3v4; ` // the refusal names the remedy
	expectExit(t, run("--s3", others+version2+"$G fs resolve --keep goosefs /; $G fs ls /bkt/p"), 0, "/bkt/p/out4")

	bucket.refuses.Store(http.StatusBadRequest)
	expectExit(t, start("cp mnt/in mnt/out3"), 125, "changes may not have reached s3://bkt/p")
}

// testJob is a job of one ordinary user on the hosts of a lan. The hosts share the user's home, and have a disk each.
type testJob struct {
	t                   *testing.T
	lan                 *lan
	bin, home, endpoint string
	uid                 int
	bucket              *jobBucket
	data                []byte
	runs                int
}

func newTestJob(t *testing.T, l *lan, uid int) *testJob {
	j := &testJob{t: t, lan: l, bin: executable(t), home: publicDir(t), uid: uid, bucket: newJobBucket(), data: make([]byte, 12<<20)}
	own := filepath.Join(j.home, "goosefs") // where the user can reach it
	must(t, exec.Command("cp", j.bin, own).Run())
	j.bin = own
	must(t, os.Chown(j.home, uid, uid))
	rand.NewChaCha8([32]byte{byte(uid)}).Read(j.data)
	j.bucket.Put("p/model", j.data)
	server := &http.Server{Handler: j.bucket}
	listener := l.listen("store")
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	j.endpoint = "http://" + listener.Addr().String()
	return j
}

// on starts a script as the job's user. In its mount namespace every user can open /dev/fuse, as on most hosts.
func (j *testJob) on(host string, variables []string, args ...string) *program.Process {
	const enter = dropMounts + `mount -t tmpfs none /mnt && mknod -m 666 /mnt/fuse c 10 229 && mount --bind /mnt/fuse /dev/fuse &&
		echo "user$0:x:$0:$0::/:/bin/sh" >/mnt/passwd && mount --bind /mnt/passwd /etc/passwd &&
		exec setpriv --reuid $0 --regid $0 --clear-groups "$@"`
	cmd := j.lan.on(host, "unshare", append([]string{"--mount", "sh", "-c", enter, strconv.Itoa(j.uid)}, args...)...)
	cmd.Dir, cmd.Env = j.home, append(append(jobEnvironment(j.home, j.endpoint), "H="+host), variables...)
	return program.Start(j.t, fmt.Sprint(j.uid, " on ", host), cmd)
}

// start starts the tasks of a job of three hosts on those in started. The launcher is Slurm for odd users, and torchrun for even ones.
func (j *testJob) start(hosts string, started int, script string, flags ...string) (tasks []*program.Process) {
	j.runs++
	for i, host := range strings.Split(hosts, ",")[:started] {
		variables := fmt.Sprintf("SLURM_JOB_ID=7 SLURM_STEP_ID=%d SLURM_STEP_NODELIST=%s SLURM_NODEID=%d", j.runs, hosts, i)
		if j.uid%2 == 0 {
			variables = fmt.Sprintf("MASTER_ADDR=%s MASTER_PORT=29500 WORLD_SIZE=3 RANK=%d", j.lan.addresses[hosts[:2]], i)
		}
		args := append([]string{j.bin, "run", "s3://bkt/p", host + "/mnt", "--cache", host + "/cache", "--size", "128M", "-o", "rw"}, flags...)
		tasks = append(tasks, j.on(host, strings.Fields(variables), append(args, "--", "sh", "-ec", script)...))
	}
	return tasks
}

func (j *testJob) expectOutputs(name string) {
	j.t.Helper()
	for _, host := range []string{"h1", "h2", "h3"} {
		j.bucket.expect(j.t, "p/"+name+"-"+host, j.data[:1<<20])
	}
}

func TestTwoJobsOnThreeHosts(t *testing.T) {
	need.Long(t, "runs whole clusters")
	need.Mount(t)
	const hosts = "h1,h2,h3"
	l := newLAN(t, "h1", "h2", "h3", "store")
	a, b := newTestJob(t, l, 4321), newTestJob(t, l, 4322)
	const train = `trap 'head -c 1M $H/mnt/model >$H/mnt/out-$H; exit 7' TERM
		sha256sum $H/mnt/model; echo read; until [ -e go ]; do sleep 0.1; done; head -c 1M $H/mnt/model >$H/mnt/out-$H`
	running := map[*testJob][]*program.Process{a: a.start(hosts, 3, train), b: b.start(hosts, 3, train)}
	for j, tasks := range running {
		for _, task := range tasks {
			task.Await(t, fmt.Sprintf("%x", sha256.Sum256(j.data)))
		}
		if sent := j.bucket.sent.Load(); sent < int64(len(j.data)) || sent > int64(len(j.data))*11/10 {
			t.Errorf("the bucket sent %d bytes for a model of %d", sent, len(j.data))
		}
	}

	// The other user gets nothing from the job's files, nor from its master, on the master's host or from another.
	sites, _ := filepath.Glob(a.home + "/h1/cache/*/goosefs-site.properties")
	if len(sites) != 1 {
		t.Fatalf("found %v", sites)
	}
	site, err := os.ReadFile(sites[0])
	must(t, err)
	_, master, _ := strings.Cut(string(site), "goosefs.master.rpc.addresses=")
	master, _, _ = strings.Cut(master, "\n")
	expectExit(t, a.on("h1", nil, a.bin, "fs", "--config", sites[0], "ls", "/"), 0, "/model")
	expectExit(t, b.on("h1", nil, "cat", filepath.Dir(sites[0])+"/job/token"), 1, "Permission denied")
	for _, host := range []string{"h1", "h2"} {
		if p := b.on(host, nil, b.bin, "fs", "--masters", master, "ls", "/"); p.Wait(t) == 0 || !strings.Contains(p.Out.String(), "certificate") {
			t.Errorf("another user on %s got:\n%s", host, p.Out)
		}
	}

	must(t, os.WriteFile(filepath.Join(a.home, "go"), nil, 0o644))
	for _, task := range running[b] {
		must(t, task.Signal(syscall.SIGTERM))
	}
	for j, code := range map[*testJob]int{a: 0, b: 7} {
		for _, task := range running[j] {
			expectExit(t, task, code, "")
			j.expectOutputs("out") // as soon as any host has exited
		}
	}

	// One job lacks a host. The other is killed with pending writes, and its next run has the hosts in another order.
	incomplete := b.start(hosts, 2, "echo ran", "--join-timeout", "5s")
	a.bucket.refuses.Store(http.StatusServiceUnavailable)
	killed := a.start(hosts, 3, `head -c 1M $H/mnt/model >$H/mnt/outlast-$H; echo written; sleep 1000`)
	for _, task := range killed {
		task.Await(t, "written\n")
	}
	for _, task := range killed {
		must(t, task.Signal(syscall.SIGKILL))
	}
	wait.Until(t, "no process remains", func() bool { return len(processesOf(a.home)) == 0 })
	a.bucket.refuses.Store(0)
	for _, task := range a.start("h3,h1,h2", 3, "true") {
		expectExit(t, task, 0, "")
	}
	a.expectOutputs("outlast")
	expectExit(t, incomplete[0], 125, "node 2 did not join the job within 5s")
	expectExit(t, incomplete[1], 125, "Every host must run the same goosefs run")
	for _, j := range []*testJob{a, b} {
		wait.Until(t, "no process remains", func() bool { return len(processesOf(j.home)) == 0 })
		if tickets, _ := filepath.Glob(j.home + "/.local/state/goosefs/jobs/*"); len(tickets) > 0 {
			t.Errorf("tokens remain: %v", tickets)
		}
	}
}

// Without a limit of its own, the restart would wait until TCP gives up on the first host, which takes a quarter of an hour.
func TestRestartWithoutASilentHost(t *testing.T) {
	need.Long(t, "runs whole clusters")
	need.Mount(t)
	t.Parallel()
	l := newLAN(t, "h1", "h2", "store")
	j := newTestJob(t, l, 4323)
	start := func(host string, rank, size int, script string) *program.Process {
		variables := fmt.Sprintf("TORCHELASTIC_RUN_ID=r MASTER_ADDR=%s MASTER_PORT=1 WORLD_SIZE=%d RANK=%d", l.addresses["h1"], size, rank)
		return j.on(host, strings.Fields(variables), j.bin, "run", "s3://bkt/p", host+"/mnt", "--cache", host+"/cache", "--size", "64M", "--", "sh", "-c", script)
	}
	lost, survivor := start("h1", 0, 2, "sleep 1000"), start("h2", 1, 2, "echo started; sleep 1000")
	survivor.Await(t, "started\n")
	l.cut("h1")
	lost.Kill()
	must(t, survivor.Signal(syscall.SIGTERM))
	expectExit(t, survivor, 128+int(syscall.SIGTERM), "")
	wait.Until(t, "no process remains", func() bool { return len(processesOf(j.home)) == 0 })
	expectExit(t, start("h2", 0, 1, "ls h2/mnt"), 0, "model")
}

// 0.6 kept the cache of a batch script in the home folder, as it does outside of jobs.
func TestBatchJobStoresWhatTheDefaultCacheHas(t *testing.T) {
	need.Long(t, "runs whole clusters")
	need.Mount(t)
	t.Parallel()
	j := newTestJob(t, newLAN(t, "h1", "store"), 4324)
	start := func(job, script string) *program.Process {
		return j.on("h1", []string{"SLURM_JOB_ID=" + job, "SLURM_TMPDIR=" + j.home + "/local"}, j.bin, "run", "s3://bkt/p", "mnt", "--size", "64M", "-o", "rw", "--", "sh", "-c", script)
	}
	j.bucket.refuses.Store(http.StatusServiceUnavailable)
	killed := start("", "echo kept >mnt/out; echo written; sleep 1000")
	killed.Await(t, "written\n")
	killed.Kill()
	wait.Until(t, "no process remains", func() bool { return len(processesOf(j.home)) == 0 })
	j.bucket.refuses.Store(0)
	expectExit(t, start("1", "true"), 0, j.home+"/.cache/goosefs")
	j.bucket.expect(t, "p/out", []byte("kept\n"))
	expectExit(t, start("2", "true"), 0, j.home+"/local/goosefs-cache-")
}
