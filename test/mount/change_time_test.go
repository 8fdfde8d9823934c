package mount

import (
	"os"
	"testing"
	"time"

	"goosefs/roles/rolestest"
	"goosefs/test/need"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// Incremental backups go by st_ctime: it follows changes that leave the bytes alone, on all mounts, and not the way to the source.
func TestChangeTime(t *testing.T) {
	need.Root(t) // for chown
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, other, name := writable(t, c), writable(t, c), "/f"
	changed := func(mount string) int64 {
		var st unix.Stat_t
		if _, err := os.ReadDir(mount); err != nil || unix.Stat(mount+name, &st) != nil {
			return 0
		}
		return st.Ctim.Nano()
	}
	if err := os.WriteFile(dir+name, []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	f := c.Client()
	wait.Until(t, "it is persisted", func() bool { return stat(t, f, name).Persistence == "PERSISTED" })
	if changed(other) != stat(t, f, name).Modified.UnixNano() {
		t.Error("a file that was only written has another time of change")
	}
	for what, change := range map[string]func() error{
		"chmod":  func() error { return os.Chmod(dir+name, 0o600) },
		"chown":  func() error { return os.Chown(dir+name, 5, 5) },
		"utimes": func() error { return os.Chtimes(dir+name, time.Unix(1, 0), time.Unix(1, 0)) },
		"rename": func() error { name = "/g"; return os.Rename(dir+"/f", dir+name) },
	} {
		before := time.Now().UnixNano()
		time.Sleep(2 * time.Millisecond) // times are in milliseconds
		if err := change(); err != nil || changed(dir) <= before {
			t.Errorf("%s leaves the time as it was; %v", what, err)
		}
		wait.Until(t, "another mount shows the time of "+what, func() bool { return changed(other) > before })
	}
}
