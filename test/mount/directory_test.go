package mount

import (
	"fmt"
	"os"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// The kernel's path of an open directory, which is also what getcwd gives, follows another host's rename.
func TestPathOfAMovedDirectory(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.MkdirAll(h.dirs[0]+"/a/sub", 0o755), os.MkdirAll(h.dirs[0]+"/far/away", 0o755))
	link, at := fmt.Sprint("/proc/self/fd/", open(t, h.dirs[1]+"/a/sub").Fd()), "/a"
	for _, to := range []string{"/b", "/far/away/c"} {
		check(t, os.Rename(h.dirs[0]+at, h.dirs[0]+to), os.MkdirAll(h.dirs[0]+at+"/sub", 0o755))
		at = to
		wait.Until(t, "the directory is in "+to, func() bool {
			now, _ := os.Readlink(link)
			return now == h.dirs[1]+to+"/sub"
		})
	}
}

// The host that changes a directory shows the masters' time of that, not its own.
func TestDirectoryTimeIsTheSameOnAllHosts(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	dir := h.dirs[0] + "/d"
	agree := func(after string, err error) {
		t.Helper()
		check(t, err)
		var times [2]time.Time
		for host := range times {
			info, err := os.Stat(h.dirs[host] + "/d")
			check(t, err)
			times[host] = info.ModTime()
		}
		if !times[0].Equal(times[1]) {
			t.Errorf("after %s: %v", after, times)
		}
	}
	agree("mkdir", os.MkdirAll(dir+"/sub", 0o755))
	for i := range 5 {
		agree("a new file", os.WriteFile(fmt.Sprint(dir, "/", i), []byte("x"), 0o644))
	}
	f := openAs(t, dir+"/slow", os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	wait.Until(t, "the masters know the open file", func() bool {
		_, err := h.admin.Stat(t.Context(), "/d/slow", client.StatOptions{})
		return err == nil
	})
	agree("a file that stayed open", f.Close())
	agree("rename", os.Rename(dir+"/0", dir+"/1"))
	agree("unlink", os.Remove(dir+"/1"))
	agree("rmdir", os.Remove(dir+"/sub"))
}
