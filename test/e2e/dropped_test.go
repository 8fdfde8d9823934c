package e2e_test

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/s3test"
	"goosefs/test/wait"
)

// dropScript has a shell lose 6 bytes of $1/q/$2 without noticing: a quota that comes after the write refuses the close. They overwrite a
// byte, since a timer would publish appended ones if the quota took long.
const dropScript = `mkdir -p $1/q && "$0" fs setQuota a/q 1MB && printf x >$1/q/$2 &&
	{ until [ $(stat -c %s $1/q/$2) = 6 ]; do sleep 0.01; done; "$0" fs setQuota a/q 1; } | { echo bytes; read -r said; true; } 1<>$1/q/$2`

// oneLineOnStandIn is [newOneLine] with the stand-in of a bucket.
func oneLineOnStandIn(t *testing.T) (*oneLine, *jobBucket) {
	o := &oneLine{t: t, program: executable(t), source: "s3://bkt/p", store: &s3test.Gateway{Key: "key", Secret: "secret"}}
	need.Mount(t)
	bucket := newJobBucket()
	bucket.Put("p/file", []byte("old"))
	server := httptest.NewServer(bucket)
	t.Cleanup(server.Close)
	o.home, o.endpoint = publicDir(t), server.URL
	t.Cleanup(func() {
		run(t, o.command("umount", "b"))
		run(t, o.command("umount", "a"))
	})
	return o, bucket
}

// shell runs a script, whose $0 is goosefs.
func (o *oneLine) shell(script string, args ...string) *exec.Cmd {
	cmd := exec.Command("sh", append([]string{"-c", script, o.program}, args...)...)
	cmd.Dir, cmd.Env = o.home, o.command().Env
	return cmd
}

func TestOneLineReportsDroppedWrites(t *testing.T) {
	t.Parallel()
	o, bucket := oneLineOnStandIn(t)
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	o.expect(o.shell(dropScript+` && "$0" fs flush a`, "a", "first"), 1, `"/q/first", 6 byte(s): `)
	o.expect(o.command("fs", "flush", "a/file"), 0, "are stored")
	o.expect(o.command("status", "a"), 1, `"`+o.path("a/q/first")+`", 6 byte(s): `)
	o.expect(o.command("fs", "resolve", "a"), 0, `"/q/first", 6 byte(s): `)
	o.expect(o.command("fs", "resolve", "--keep", "store", "a/q/first"), 0, "write /q/first (6B)")
	o.expect(o.command("fs", "flush", "a"), 0, "are stored")

	o.expect(o.shell(dropScript+" && echo kept >a/other", "a", "second"), 0, "")
	o.expect(o.command("umount", "a"), 1, `"`+o.path("a/q/second")+`", 6 byte(s): `)
	bucket.expect(t, "p/other", []byte("kept\n"))
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	o.expect(o.command("umount", "a"), 0, "")
}

// The mount b is one of the cluster that the mount a runs.
func TestMountOfAClusterReportsDroppedWrites(t *testing.T) {
	t.Parallel()
	o, _ := oneLineOnStandIn(t)
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	folder, _ := o.server()
	inCluster := func(args ...string) *exec.Cmd {
		cmd := o.command(args...)
		cmd.Env = append(cmd.Env, "GOOSEFS_CONF_DIR="+folder)
		return cmd
	}
	mount := []string{"mount", "--cache", "cache", "goosefs:///", "b", "-o", "rw"}
	o.expect(o.shell(dropScript, "a", "theirs"), 0, "")
	o.expect(inCluster(mount...), 0, "is mounted")
	o.expect(inCluster("status", "b"), 0, "mounted")
	o.expect(o.command("umount", "b"), 0, "")

	o.expect(inCluster(mount...), 0, "is mounted")
	o.expect(o.shell(dropScript, "b", "ours"), 0, "")
	o.expect(inCluster("status", "b"), 1, `"/q/ours", 6 byte(s): `)
	o.expect(o.command("umount", "b"), 1, `"`+o.path("b/q/ours")+`", 6 byte(s): `)
	o.expect(o.command("fs", "flush", "a"), 1, "writes to 2 file(s) were dropped")
}

func TestRunReportsDroppedWrites(t *testing.T) {
	t.Parallel()
	o, _ := oneLineOnStandIn(t)
	job := o.command("run", o.source, "a", "--cache", "cache", "--size", "64M", "-o", "rw", "--", "sh", "-c", dropScript, o.program, "a", "out")
	o.expect(job, 125, `"`+o.path("a/q/out")+`", 6 byte(s): `)
}

// The writer never closes its file, and one bit of the mount's queue flips while it is dead.
func TestOneLineRecoversFromACrash(t *testing.T) {
	need.Long(t, "waits for a draft to be saved")
	t.Parallel()
	o, bucket := oneLineOnStandIn(t)
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	folder, pid := o.server()
	writer := o.command()
	writer.Path, writer.Args = "/bin/dd", []string{"dd", "of=a/file", "bs=1", "conv=notrunc"}
	input, err := writer.StdinPipe()
	must(t, err)
	defer input.Close()
	program.Start(t, "writer", writer)
	_, err = input.Write([]byte("new bytes"))
	must(t, err)
	wait.Until(t, "the draft is saved", func() bool { found, _ := filepath.Glob(folder + "/drafts/*/synced"); return len(found) > 0 })
	bucket.expect(t, "p/file", []byte("old"))
	must(t, syscall.Kill(pid, syscall.SIGKILL))
	wait.Until(t, "the mount is dead", func() bool { return syscall.Statfs(o.path("a"), new(syscall.Statfs_t)) == syscall.ENOTCONN })
	must(t, os.MkdirAll(folder+"/queue", 0o700))
	must(t, os.WriteFile(folder+"/queue/goosefs-queue-0000000000000001", []byte("goorefs queue 1\n"), 0o600))

	o.expect(o.mounting("a"), 0, "mount with -o rw")
	o.expect(o.command("fs", "flush", "a"), 1, "is damaged")
	o.expect(o.command("umount", "a"), 1, "is damaged")
	o.expect(o.mounting("a", "-o", "rw"), 0, "is damaged")
	if !o.shows("a/file", "new bytes") {
		t.Error("the mount does not show the saved bytes")
	}
	o.expect(o.command("status", "a"), 1, "is damaged")
	o.expect(o.command("fs", "resolve", "--keep", "store", "a"), 0, "")
	o.expect(o.command("umount", "a"), 0, "")
	bucket.expect(t, "p/file", []byte("new bytes"))
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	o.expect(o.command("fs", "flush", "a"), 0, "are stored")
}
