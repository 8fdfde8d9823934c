package e2e_test

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"goosefs/test/need"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// s3fs is the reference for the metadata: it reads what goosefs has written, and goosefs reads what it has changed.
func TestOneLineSharesAttributesWithS3FS(t *testing.T) {
	need.Installed(t, "s3fs", "rsync")
	need.Root(t)
	t.Parallel()
	o, old := newOneLine(t), time.Date(2020, 2, 2, 0, 0, 0, 0, time.UTC)
	must(t, os.MkdirAll(o.path("tree", "bin"), 0o750))
	must(t, os.WriteFile(o.path("tree", "bin", "train.sh"), []byte("#!/bin/sh\necho ran\n"), 0o755))
	must(t, os.Chtimes(o.path("tree", "bin", "train.sh"), old, old))
	must(t, os.Symlink("bin/train.sh", o.path("tree", "train")))
	rsync := func(point string) string {
		r := run(t, exec.Command("rsync", "-a", "--itemize-changes", "--modify-window=-1", o.path("tree"), o.path(point)))
		if r.code != 0 {
			t.Fatalf("rsync: %s", r.stderr)
		}
		return r.stdout
	}
	check := func(point string, mode os.FileMode) {
		t.Helper()
		// This process stands still during an exec of its own, and the mount needs it to reach the store.
		o.expect(exec.Command("env", o.path(point, "tree", "train")), 0, "ran")
		info, err := os.Stat(o.path(point, "tree", "train"))
		must(t, err)
		label := make([]byte, 16)
		n, err := unix.Getxattr(o.path(point, "tree", "bin", "train.sh"), "user.label", label)
		if err != nil || string(label[:n]) != "a b" || info.Mode() != mode || !info.ModTime().Equal(old) {
			t.Errorf("at %s the script has mode %v, time %v and label %q: %v", point, info.Mode(), info.ModTime(), label, err)
		}
	}

	o.expect(o.mounting("a", "-o", "rw,xattr"), 0, "")
	rsync("a")
	must(t, unix.Setxattr(o.path("a", "tree", "bin", "train.sh"), "user.label", []byte("a b"), 0))
	must(t, syscall.Mkfifo(o.path("a", "pipe"), 0o600))
	o.expect(o.command("fs", "flush", "a"), 0, `lacks 1 pipe(s), socket(s) or device(s), such as "/pipe"`)
	o.expect(o.command("umount", "a"), 0, "warning: the source lacks 1 pipe(s)")

	o.expect(o.command("mount", "--cache", "second", o.source, "b", "--size", "64M", "-o", "rw,xattr"), 0, "")
	check("b", 0o755)
	if sent := rsync("b"); sent != "" {
		t.Errorf("on a second host rsync changes:\n%s", sent)
	}
	o.expect(o.command("umount", "b"), 0, "")

	must(t, os.Mkdir(o.path("s3fs"), 0o755))
	s3fs := exec.Command("s3fs", o.bucket, o.path("s3fs"), "-f", "-o", "use_path_request_style,use_xattr,url="+o.endpoint)
	s3fs.Env = []string{"AWSACCESSKEYID=" + o.store.Key, "AWSSECRETACCESSKEY=" + o.store.Secret, "PATH=" + os.Getenv("PATH")}
	must(t, s3fs.Start())
	t.Cleanup(func() {
		unmount(o.path("s3fs"))
		_ = s3fs.Process.Kill()
		_ = s3fs.Wait()
	})
	wait.Until(t, "s3fs has mounted", func() bool { return mountedAt(o.path("s3fs")) != "" })
	check("s3fs/p", 0o755)
	must(t, os.Chmod(o.path("s3fs", "p", "tree", "bin", "train.sh"), 0o700))
	must(t, os.Remove(o.path("s3fs", "p", "tree", "train")))
	must(t, os.Symlink("./bin/train.sh", o.path("s3fs", "p", "tree", "train")))
	o.expect(o.command("mount", "--cache", "third", o.source, "b", "--size", "64M", "-o", "xattr"), 0, "")
	check("b", 0o700)
}
