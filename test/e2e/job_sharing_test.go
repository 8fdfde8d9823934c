package e2e_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// runHost is one host with a bucket, whose p/in has "input". Its scripts have the binary in $G, the home in $HOME, and a function await NAME
// that returns when [runHost.open] was called.
type runHost struct {
	t                   *testing.T
	bin, home, endpoint string
	bucket              *jobBucket
}

func newRunHost(t *testing.T) *runHost {
	need.Long(t, "runs whole clusters")
	need.Mount(t)
	t.Parallel()
	h := &runHost{t: t, bin: executable(t), home: publicDir(t), bucket: newJobBucket()}
	server := httptest.NewServer(h.bucket)
	h.endpoint = server.URL
	t.Cleanup(server.Close)
	t.Cleanup(func() {
		wait.Until(t, "no process remains", func() bool { return len(processesOf(h.home)) == 0 })
		unmount(filepath.Join(h.home, "mnt"))
	})
	h.bucket.Put("p/in", []byte("input"))
	must(t, os.Mkdir(filepath.Join(h.home, "mnt"), 0o755))
	return h
}

// shell starts a script, in which $RUN is a goosefs run without its source.
func (h *runHost) shell(variables, script string, args ...string) *program.Process {
	cmd := exec.Command("bash", append([]string{"-c", script, "bash"}, args...)...)
	cmd.Dir = h.home
	cmd.Env = slices.Concat(jobEnvironment(h.home, h.endpoint), strings.Fields(variables),
		[]string{"G=" + h.bin, "RUN=" + h.bin + " run --cache " + h.home + "/cache --size 64M"})
	return program.Start(h.t, script, cmd)
}

const awaitFunction = `await() { until [ -e "$HOME/$1" ]; do sleep 0.05; done; }; `

// run starts a script with s3://bkt/p at mnt.
func (h *runHost) run(variables, flags, script string) *program.Process {
	return h.shell(variables, `exec $RUN s3://bkt/p mnt `+flags+` -- bash -ec "$1"`, awaitFunction+script)
}

func (h *runHost) open(name string) { must(h.t, os.WriteFile(filepath.Join(h.home, name), nil, 0o644)) }

// killJob does what a launcher does to the processes that a job has left.
func (h *runHost) killJob(variable string) (killed int) {
	names, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, name := range names {
		environ, _ := os.ReadFile(name)
		if all := strings.Split(string(environ), "\x00"); slices.Contains(all, variable) && slices.Contains(all, "HOME="+h.home) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(name)))
			syscall.Kill(pid, syscall.SIGKILL)
			killed++
		}
	}
	return killed
}

func TestJobsShareAMount(t *testing.T) {
	h := newRunHost(t)
	first := h.run("SLURM_JOB_ID=1", "-o rw", "echo started; await first; cat mnt/early >mnt/of-first")
	first.Await(t, "started\n")
	second := h.run("SLURM_JOB_ID=2", "-o rw", "cd mnt; echo early >early; exec 3<in 4>log; echo one >&4; echo started; await second; cat <&3 >&4; cp in late")
	second.Await(t, "started\n")
	for flags, differs := range map[string]string{"": "right to write", "-o rw,uid=5": "options"} {
		refused := h.run("", flags, "echo ran")
		if expectExit(t, refused, 125, "differs in its "+differs); strings.Contains(refused.Out.String(), "umount") {
			t.Errorf("the remedy harms the running job: %s", refused.Out)
		}
	}
	h.open("first")
	if fuse.CanOutlive() {
		expectExit(t, first, 0, "")
		h.bucket.expect(t, "p/of-first", []byte("early\n"))
		if h.killJob("SLURM_JOB_ID=1") == 0 {
			t.Error("the first job has left no server")
		}
		expectExit(t, h.run("", "-o rw", "cat mnt/in"), 0, "input") // a task that comes during the takeover
	} else {
		first.Await(t, "This task stays")
	}
	h.open("second")
	expectExit(t, second, 0, "sharing the cache")
	expectExit(t, first, 0, "")
	h.bucket.expect(t, "p/log", []byte("one\ninput"))
	h.bucket.expect(t, "p/late", []byte("input"))
	if mountedAt(filepath.Join(h.home, "mnt")) != "" {
		t.Error("the last task has left the mount")
	}
}

func TestTakeoverHidesNoLoss(t *testing.T) {
	t.Parallel()
	// takeOver runs a script in the second of two jobs, and kills the server with the first.
	takeOver := func(h *runHost, script string, beforeKill func()) *program.Process {
		if !fuse.CanOutlive() {
			h.t.Skip("needs Linux 6.9")
		}
		first := h.run("SLURM_JOB_ID=1", "-o rw", "echo started; await first")
		first.Await(h.t, "started\n")
		second := h.shell("SLURM_JOB_ID=2", `exec $RUN s3://bkt/p mnt -o rw -- bash -c "$1" $G mnt out`, awaitFunction+script+"; echo started; await second")
		second.Await(h.t, "started\n")
		h.open("first")
		first.Wait(h.t)
		beforeKill()
		h.killJob("SLURM_JOB_ID=1")
		second.Await(h.t, "takes over")
		h.open("second")
		return second
	}
	t.Run("dropped writes", func(t *testing.T) {
		expectExit(t, takeOver(newRunHost(t), "("+strings.ReplaceAll(dropScript, "a/q", "mnt/q")+")", func() {}), 125, `mnt/q/out", 6 byte(s)`)
	})
	t.Run("the cache is gone", func(t *testing.T) {
		h := newRunHost(t)
		expectExit(t, takeOver(h, "true", func() { must(t, os.Rename(h.home+"/cache", h.home+"/gone")) }), 125, "the folder of the cache is gone")
	})
}

func TestRunDoesNotReplaceAMount(t *testing.T) {
	h := newRunHost(t)
	for _, source := range []string{"s3://bkt/p", "s3://bkt"} {
		p := h.shell("", `$G mount s3://bkt/p mnt --cache cache --size 64M 2>/dev/null; $RUN $1 mnt -- true; code=$?; $G umount mnt; exit $code`, source)
		if expectExit(t, p, 125, "Choose another mount point"); strings.Contains(p.Out.String(), "umount") {
			t.Errorf("the remedy harms the mount: %s", p.Out)
		}
	}
}

func TestExitZeroMeansStored(t *testing.T) {
	t.Parallel()
	const brief = "-o rw,goosefs.fuse.umount.timeout=1s"
	t.Run("in the mount point", func(t *testing.T) {
		h := newRunHost(t)
		expectExit(t, h.shell("", `ln -s mnt link; cd link; $RUN s3://bkt/p . -o rw -- cp in out`), 0, "")
		h.bucket.expect(t, "p/out", []byte("input"))
		expectExit(t, h.shell("", `mkdir mnt/sub; cd mnt/sub; $RUN s3://bkt/p .. -o rw,nonempty -- touch lost`), 125, "has no such folder")
	})
	t.Run("by a path from before the mount", func(t *testing.T) {
		h := newRunHost(t)
		expectExit(t, h.shell("", `exec 7<mnt; $RUN s3://bkt/p mnt -o rw -- touch /dev/fd/7/lost`), 125, `mnt/lost"`)
		expectExit(t, h.shell("", `exec 7<mnt; $RUN s3://bkt/p mnt -o nonempty -- touch /dev/fd/7/log`), 0, "warning: the source lacks")
	})
	t.Run("after an unmount", func(t *testing.T) {
		h := newRunHost(t)
		expectExit(t, h.run("", "-o rw", "fusermount3 -uz mnt; touch mnt/lost"), 125, "was unmounted while a run used it")
	})
	t.Run("only for the cache", func(t *testing.T) {
		h := newRunHost(t)
		const scratch = "-o rw -Dgoosefs.user.file.writetype.default=MUST_CACHE"
		expectExit(t, h.run("", scratch, "cp mnt/in mnt/scratch"), 125, `only the cache has "/scratch"`)
		expectExit(t, h.run("", scratch, "rm mnt/scratch"), 0, "")
	})
	t.Run("by a daemon", func(t *testing.T) {
		h := newRunHost(t)
		p := h.run("", "-o rw", `setsid -f env -i sh -c "until [ -e go ]; do sleep 0.05; done; cp mnt/in mnt/late"`)
		p.Await(t, "that the program has left behind")
		h.open("go")
		expectExit(t, p, 0, "")
		h.bucket.expect(t, "p/late", []byte("input"))
	})
	t.Run("by processes that do not end", func(t *testing.T) {
		h := newRunHost(t)
		expectExit(t, h.run("", brief, "setsid -f sleep 1000"), 0, `warning: ending processes that the program has left behind: "`)
		expectExit(t, h.run("", brief, "trap '' TERM; exec 3>mnt/log; sleep 1000 &"), 125, "their writes may be incomplete")
	})
	t.Run("by another process, while the source is slow", func(t *testing.T) {
		h := newRunHost(t)
		h.bucket.refuses.Store(http.StatusServiceUnavailable)
		p := h.run("", "-o rw", "cp mnt/in mnt/out")
		p.Await(t, "change")
		must(t, os.WriteFile(filepath.Join(h.home, "mnt/late"), []byte("late"), 0o644))
		h.bucket.refuses.Store(0)
		expectExit(t, p, 0, "")
		h.bucket.expect(t, "p/late", []byte("late"))
	})
	t.Run("by another process that keeps its file", func(t *testing.T) {
		h := newRunHost(t)
		p := h.run("", brief, "echo started; await go")
		p.Await(t, "started\n")
		writer := h.shell("", "exec 3>mnt/log; echo opened; exec sleep 1000")
		writer.Await(t, "opened\n")
		h.open("go")
		expectExit(t, p, 125, "were still writing")
		writer.Kill()
	})
}

func TestReaderDoesNotWaitForItsChildren(t *testing.T) {
	h := newRunHost(t)
	p := h.run("", "-o goosefs.fuse.umount.timeout=1h", "cd mnt; (await go) </dev/null >/dev/null 2>&1 &")
	expectExit(t, p, 0, "")
	h.open("go")
}

func TestRunDiesOfAnInterrupt(t *testing.T) {
	h := newRunHost(t)
	for script, dies := range map[string]bool{"echo started; exec sleep 1000": true, "trap 'exit 130' INT; echo started; await never": false} {
		p := h.run("", "", script)
		p.Await(t, "started\n")
		must(t, p.Signal(syscall.SIGINT))
		p.Wait(t)
		if status := p.Cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() != dies || !dies && status.ExitStatus() != 130 {
			t.Errorf("%s: %v\n%s", script, p.Cmd.ProcessState, p.Out)
		}
	}
	h.bucket.refuses.Store(http.StatusServiceUnavailable)
	p := h.run("", "-o rw", "cp mnt/in mnt/out")
	for _, says := range []string{"change(s)", "press Ctrl-C again"} {
		p.Await(t, says)
		must(t, p.Signal(syscall.SIGINT))
	}
	if p.Wait(t); !p.Cmd.ProcessState.Sys().(syscall.WaitStatus).Signaled() || !strings.Contains(p.Out.String(), "the next run stores") {
		t.Errorf("after two interrupts: %v\n%s", p.Cmd.ProcessState, p.Out)
	}
}

func TestEndpointWithSeveralSources(t *testing.T) {
	h := newRunHost(t)
	_, err := exec.LookPath("curl")
	program.Need(t, err)
	must(t, os.Mkdir(filepath.Join(h.home, "results"), 0o755))
	const call = `call() { curl -sSf --aws-sigv4 aws:amz:us-east-1:s3 -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY ` +
		`-H x-amz-content-sha256:UNSIGNED-PAYLOAD $AWS_ENDPOINT_URL_S3/"$@"; }; `
	stored := func(name string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(h.home, "results", name)); string(got) != "input" {
			t.Errorf("%s has %q, %v", name, got, err)
		}
	}
	expectExit(t, h.shell("", `$RUN --s3 s3://bkt/p ./results -o rw -- bash -ec "$1"`,
		call+`call results/copy -X PUT -H 'x-amz-copy-source: bkt/p/in'; echo others use $AWS_ENDPOINT_URL $AWS_ACCESS_KEY_ID`), 0, "others use "+h.endpoint+" key")
	stored("copy")

	// Each run has its own options. The inner one reaches the store, although its variables name the outer endpoint.
	h.bucket.sent.Store(0)
	expectExit(t, h.shell("", `$RUN --s3 ./results -o rw -- $RUN --s3 s3://bkt/p -- bash -ec "$1"`,
		call+`call bkt/p/in -o got; call results/nested -T got; ! call bkt/p/out -T got`), 0, "")
	if stored("nested"); h.bucket.sent.Load() > 0 {
		t.Error("the cache of a source is not reused beside other sources")
	}
	expectExit(t, h.shell("", `$RUN --s3 ./results -o rw -- $RUN s3://bkt/p mnt -- bash -ec "$1"`, call+`call results/mounted -T mnt/in`), 0, "")
	stored("mounted")

	late := h.shell("", `$RUN --s3 ./results -o rw -- $RUN --s3 s3://bkt/p -- bash -ec "$1"`, awaitFunction+call+`(await go; call results/late -T got) &`)
	late.Await(t, "that the program has left behind")
	h.open("go")
	expectExit(t, late, 0, "")
	stored("late")

	// Keys of a profile, and none at all.
	must(t, os.WriteFile(filepath.Join(h.home, "config"), []byte("[default]\naws_access_key_id=mine\naws_secret_access_key=s\nregion=eu-west-3\n"), 0o600))
	const without = `unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_REGION AWS_ENDPOINT_URL; $RUN --s3 ./results -- bash -ec "$1"`
	for variables, says := range map[string]string{"AWS_CONFIG_FILE=config": "input eu-west-3 mine .", "": "input us-east-1 GFS http."} {
		expectExit(t, h.shell(variables, without, call+`echo $(call results/copy) $AWS_REGION ${AWS_ACCESS_KEY_ID/GFS*/GFS} ${AWS_ENDPOINT_URL%%:*}.`), 0, says)
	}
	expectExit(t, h.shell("", `$RUN --s3 s3://results ./results -- true`), 2, "would be served as s3://results")
}

// The hosts of these jobs are folders of one machine.
func (h *runHost) onHost(host, variables, script string) *program.Process {
	return h.shell(variables+" H="+host, `exec $G run s3://bkt/p $H/mnt --cache $H/cache --size 64M -o rw -- bash -ec "$1"`, awaitFunction+script)
}

func TestFailedTaskLetsItsLauncherRestart(t *testing.T) {
	h := newRunHost(t)
	rank := func(n int) string {
		return fmt.Sprintf("TORCHELASTIC_RUN_ID=r MASTER_ADDR=127.0.0.1 MASTER_PORT=1 WORLD_SIZE=2 RANK=%d", n)
	}
	other := h.onHost("b", rank(1), `trap 'cp b/mnt/in b/mnt/saved; exit 1' TERM; echo started; await never`)
	expectExit(t, h.onHost("a", rank(0), "cp a/mnt/in a/mnt/out; exit 3"), 3, "")
	h.bucket.expect(t, "p/out", []byte("input"))
	other.Await(t, "started\n")
	restarted := h.onHost("a", rank(1), "cat a/mnt/saved")
	must(t, other.Signal(syscall.SIGTERM))
	expectExit(t, other, 1, "") // with the master of the host that has failed
	h.bucket.expect(t, "p/saved", []byte("input"))

	h.bucket.sent.Store(0)
	expectExit(t, h.onHost("b", rank(0), "cat b/mnt/in"), 0, "input")
	expectExit(t, restarted, 0, "its master is on node 1")
	if sent := h.bucket.sent.Load(); sent > 0 {
		t.Errorf("in the other order the hosts have fetched %d bytes", sent)
	}
}

func TestJobsThatOverlap(t *testing.T) {
	h := newRunHost(t)
	step := func(job, node int) string {
		return fmt.Sprintf("SLURM_JOB_ID=%d SLURM_STEP_ID=0 SLURM_STEP_NODELIST=127.0.0.[1-2] SLURM_NODEID=%d SLURM_LOCALID=0", job, node)
	}
	a, b := h.onHost("a", step(1, 0), "true"), h.onHost("b", step(1, 1), "echo started; await first")
	b.Await(t, "started\n")
	guest, own := h.onHost("b", step(2, 0), "echo started; await second; cp b/mnt/in b/mnt/out"), h.onHost("c", step(2, 1), "cat c/mnt/in")
	expectExit(t, own, 0, "each host has its own cache: an earlier run has its cache on 127.0.0.1")
	guest.Await(t, "started\n")
	h.open("first")
	b.Await(t, "This task stays until they end")
	if a.Exited() {
		t.Error("the master's host has left while another job used its cache")
	}
	h.open("second")
	for _, task := range []*program.Process{guest, a, b} {
		expectExit(t, task, 0, "")
	}
	h.bucket.expect(t, "p/out", []byte("input"))
	expectExit(t, h.onHost("b", step(1, 1)+" SLURM_LOCALID=1", "cat b/mnt/out"), 0, "each host has its own cache") // a task that comes too late
	expectExit(t, h.onHost("b", "PMI_RANK=0 PMI_SIZE=4 MPI_LOCALNRANKS=2", "true"), 0, "goosefs run: each host has its own cache: outside of Slurm")
}

// A job's temporary folder goes with the job. So there fsync and a PUT wait for the bucket, and close does not.
func TestSyncedWritesOutliveTheJobsFolder(t *testing.T) {
	h := newRunHost(t)
	const put = `curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY -H x-amz-content-sha256:UNSIGNED-PAYLOAD `
	for key, job := range map[string]struct{ mode, write, sync string }{
		"p/out1": {"mnt", "echo saved >mnt/out1", "sync mnt/out1"},
		"p/out2": {"--s3", "echo saved >file", put + "$AWS_ENDPOINT_URL_S3/bkt/p/out2 -T file"},
	} {
		h.bucket.refuses.Store(http.StatusServiceUnavailable)
		p := h.shell("SLURM_JOB_ID="+key[len(key)-1:]+" SLURM_TMPDIR="+h.home, `exec $G run s3://bkt/p `+job.mode+` --size 64M -o rw -- bash -ec "$1"`,
			awaitFunction+job.write+"; echo written; "+job.sync+"; echo synced; await end"+job.mode)
		p.Await(t, "written\n")
		h.bucket.refuses.Store(0)
		p.Await(t, "synced\n")
		h.bucket.expect(t, key, []byte("saved\n"))
		h.open("end" + job.mode)
		expectExit(t, p, 0, "")
	}
}
