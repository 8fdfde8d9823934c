package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestOneLineTakesTheFlagsOfOtherMounts(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	o.expect(o.mounting("a", "--allow-delete"), 2, "-o rw allows all changes")
	o.expect(o.command("mount", o.bucket, "a", "--cache", "cache"), 1, "s3://"+o.bucket)

	must(t, os.Mkdir(o.path(".aws"), 0o700))
	must(t, os.WriteFile(o.path(".aws", "credentials"), fmt.Appendf(nil, "[work]\naws_access_key_id=%s\naws_secret_access_key=%s\n", o.store.Key, o.store.Secret), 0o600))
	mount := o.command("mount", o.source, "a", "--cache=~/cache", "--size", "64M", "--endpoint-url", o.endpoint, "--profile", "work", "--region", "us-east-1", "--write-through")
	mount.Env = slices.DeleteFunc(mount.Env, func(v string) bool { return strings.HasPrefix(v, "AWS_ENDPOINT_URL=") })
	mount.Env = append(mount.Env, "AWS_SECRET_ACCESS_KEY=wrong")
	o.expect(mount, 0, "cached in "+o.path("cache"))

	o.write("a", 1)() // the bucket has the files when they are closed
	var space syscall.Statfs_t
	if err := syscall.Statfs(o.path("a"), &space); err != nil || space.Bavail*uint64(space.Frsize) != 1<<50 {
		t.Errorf("df: %+v, %v", space, err)
	}
}
