package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/test/azurite"
	"goosefs/test/need"
	"goosefs/test/program"
)

// goosefs writes and rclone reads, and the reverse. Times and modes agree.
func TestOneLineSharesAttributesWithRclone(t *testing.T) {
	need.Long(t, "needs rclone and Azurite")
	rclone, err := filepath.Abs("../../bin/stores/bin/rclone")
	must(t, err)
	if _, err := os.Stat(rclone); err != nil {
		program.Need(t, fmt.Errorf("no rclone: run test/tools/prepare: %w", err))
	}
	t.Parallel()
	t.Run("S3", func(t *testing.T) {
		t.Parallel()
		o := newOneLine(t)
		shareWithRclone(o, rclone, ":s3:"+o.bucket+"/p", "RCLONE_S3_PROVIDER=Other", "RCLONE_S3_ENV_AUTH=true", "RCLONE_S3_ENDPOINT="+o.endpoint)
	})
	t.Run("Azure", func(t *testing.T) {
		t.Parallel()
		o, server := newOneLine(t), azurite.Start(t)
		container := server.Container(t).Name
		o.source = "az://" + container + "/p"
		shareWithRclone(o, rclone, ":azureblob:"+container+"/p", "AZURE_STORAGE_CONNECTION_STRING="+server.ConnectionString(),
			"RCLONE_AZUREBLOB_ACCOUNT="+azurite.Account, "RCLONE_AZUREBLOB_KEY="+server.Key, "RCLONE_AZUREBLOB_ENDPOINT="+server.Endpoint())
	})
}

func shareWithRclone(o *oneLine, rclone, remote string, env ...string) {
	t, old := o.t, time.Date(2020, 2, 2, 3, 4, 5, 123456789, time.UTC)
	with := func(cmd *exec.Cmd) *exec.Cmd {
		cmd.Env = append(cmd.Env, env...)
		return cmd
	}
	runRclone := func(args ...string) {
		cmd := with(o.command(append([]string{"--config", os.DevNull, "--metadata"}, args...)...))
		cmd.Path = rclone
		o.expect(cmd, 0, "")
	}
	modes := map[string]os.FileMode{"script": 0o755, "private": 0o600, "large": 0o640}
	write := func(dir string) {
		must(t, os.MkdirAll(o.path(dir), 0o755))
		for name, mode := range modes {
			size := map[string]int{"large": 9 << 20}[name]
			must(t, os.WriteFile(o.path(dir, name), []byte(name+strings.Repeat("x", size)), 0o644))
			must(t, os.Chmod(o.path(dir, name), mode))
			must(t, os.Chtimes(o.path(dir, name), old, old))
		}
	}
	check := func(dir string) {
		t.Helper()
		for name, mode := range modes {
			info, err := os.Stat(o.path(dir, name))
			if must(t, err); info.Mode() != mode || !info.ModTime().Equal(old) {
				t.Errorf("%s/%s has %v and %v, want %v and %v", dir, name, info.Mode(), info.ModTime().UTC(), mode, old)
			}
		}
	}

	o.expect(with(o.mounting("a", "-o", "rw")), 0, "")
	write("a/ours")
	must(t, os.WriteFile(o.path("a", "ours", "new"), nil, 0o644))
	o.expect(o.command("umount", "a"), 0, "")
	runRclone("copy", remote+"/ours", "fetched")
	check("fetched")
	runRclone("delete", "--min-age", "30d", remote+"/ours")

	write("local")
	runRclone("copy", "local", remote+"/theirs")
	o.expect(with(o.command("mount", "--cache", "second", o.source, "b", "--size", "64M", "-o", "rw")), 0, "")
	check("b/theirs")
	if left, err := os.ReadDir(o.path("b", "ours")); err != nil || len(left) != 1 || left[0].Name() != "new" {
		t.Errorf("rclone has left %v of the files that are not old: %v", left, err)
	}

	runRclone("copy", "local", remote+"-plain", "--metadata=false")
	o.expect(with(o.command("mount", "--cache", "third", o.source+"-plain", "a", "--size", "64M", "-o", "goosefs.underfs.attributes.enabled=all")), 0, "")
	if info, err := os.Stat(o.path("a", "large")); err != nil || !info.ModTime().Equal(old) {
		t.Errorf("a plain copy of rclone is %v: %v", info, err)
	}

	modes["script"] = 0o751
	must(t, os.Chmod(o.path("b", "theirs", "script"), modes["script"]))
	o.expect(o.command("umount", "b"), 0, "")
	runRclone("copy", remote+"/theirs", "again")
	check("again")
}
