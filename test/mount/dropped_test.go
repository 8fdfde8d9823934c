package mount

import (
	"maps"
	"os"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

func (h hosts) setQuota(t *testing.T, dir string, bytes int64) {
	t.Helper()
	check(t, h.admin.ChangeSettings(t.Context(), dir, client.SettingsChange{Quota: &bytes}))
}

// failClose writes 100 bytes to a file in /q, and closes a copy of its descriptor while a quota refuses them. The file stays open.
func (h hosts) failClose(t *testing.T, name string, flags int) *os.File {
	t.Helper()
	f := openAs(t, h.dirs[0]+"/q/"+name, os.O_WRONLY|os.O_CREATE|flags)
	_, err := f.Write(make([]byte, 100))
	check(t, err)
	h.setQuota(t, "/q", 1)
	copied, err := syscall.Dup(int(f.Fd()))
	check(t, err)
	if err := syscall.Close(copied); err != syscall.EDQUOT {
		t.Fatalf("the close of %s: %v", name, err)
	}
	return f
}

// drop has the mount drop 100 bytes of a file in /q.
func (h hosts) drop(t *testing.T, name string, flags int) {
	t.Helper()
	h.failClose(t, name, flags).Close()
	wait.Until(t, "the file is released", func() bool { return h.mounts[0].Stats().Open == 0 })
	h.setQuota(t, "/q", 1<<20)
}

func (h hosts) wantDropped(t *testing.T, at string, want map[string]int64) wire.DroppedFiles {
	t.Helper()
	files, err := h.admin.Dropped(t.Context(), wire.DroppedQuery{Path: at})
	got := map[string]int64{}
	for _, f := range files {
		got[f.Path] = f.Bytes
	}
	if err != nil || !maps.Equal(got, want) {
		t.Fatalf("dropped at %s: %v, %v; want %v", at, got, err, want)
	}
	return files
}

func hostsWithQuota(t *testing.T) hosts {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.Mkdir(h.dirs[0]+"/q", 0o755))
	h.setQuota(t, "/q", 1<<20)
	return h
}

// The leader knows of a failed close when that returns, and forgets it if the open file is published after all.
func TestFailedCloseIsReportedAtOnce(t *testing.T) {
	h := hostsWithQuota(t)
	f := h.failClose(t, "f", os.O_TRUNC)
	if files := h.wantDropped(t, "/", map[string]int64{"/q/f": 100}); !strings.Contains(files[0].Reason, "quota") {
		t.Errorf("the reason is %q", files[0].Reason)
	}
	h.wantDropped(t, "/elsewhere", nil)
	h.setQuota(t, "/q", 1<<20)
	check(t, f.Close())
	h.wantDropped(t, "/", nil)
	stored(t, h, "/q/f", make([]byte, 100))
}

func TestDroppedWriteFollowsItsFile(t *testing.T) {
	h := hostsWithQuota(t)
	other := h.dirs[1] + "/q/"
	check(t, os.WriteFile(other+"replaced", []byte("old"), 0o644), os.WriteFile(other+"log", []byte("old"), 0o644))
	for _, name := range []string{"moved", "removed", "anew", "replaced", "accepted"} {
		h.drop(t, name, os.O_TRUNC)
	}
	h.drop(t, "log", 0)
	h.drop(t, "log", 0)
	log := openAs(t, h.dirs[0]+"/q/log", os.O_WRONLY|os.O_APPEND)
	_, err := log.WriteString("later")
	check(t, err, log.Close(), os.Rename(other+"moved", h.dirs[1]+"/there"), os.Remove(other+"removed"))
	check(t, os.WriteFile(other+"anew", []byte("new"), 0o644), os.WriteFile(h.dirs[0]+"/q/replaced", []byte("new"), 0o644))
	check(t, h.flush(t.Context(), "/"))
	h.wantDropped(t, "/", map[string]int64{"/there": 100, "/q/accepted": 100, "/q/log": 200})
	if _, count, err := h.admin.Resolve(t.Context(), "/q/accepted", client.KeepStore); count != 1 {
		t.Errorf("%d files were acknowledged; %v", count, err)
	}

	h.StopMaster(0)
	h.StartMaster(0)
	left := map[string]int64{"/there": 100, "/q/log": 200}
	h.wantDropped(t, "/", left)
	check(t, h.mounts[0].Unmount(t.Context()))
	h.wantDropped(t, "/", left)
}

// The masters know the file no more, so the report is about what has its name.
func TestDroppedWriteOfAReplacedFile(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, h.Cluster, "f", []byte("first version"))
	f := openAs(t, h.dirs[0]+"/f", os.O_WRONLY)
	_, err := f.WriteString("ours")
	write(t, h.Cluster, "f", []byte("theirs"))
	_, seen := h.admin.Stat(t.Context(), "/f", client.StatOptions{Sync: true})
	check(t, err, seen)
	if err := f.Close(); errnoOf(err) != syscall.ESTALE {
		t.Fatalf("the close: %v", err)
	}
	h.wantDropped(t, "/", map[string]int64{"/f": 4})
	check(t, os.Remove(h.dirs[1]+"/f"))
	h.wantDropped(t, "/", nil)
}

func TestRemovedFileIsNotReportedAsDropped(t *testing.T) {
	h := hostsWithQuota(t)
	f := h.failClose(t, "f", os.O_TRUNC)
	check(t, os.Remove(f.Name()), f.Close())
	h.wantDropped(t, "/", nil)
}
