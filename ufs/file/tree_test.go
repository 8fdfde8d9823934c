package file_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"goosefs/ufs"
	"goosefs/ufs/file"
	"goosefs/ufs/hidden"

	"golang.org/x/sys/unix"
)

// home is a folder with a user's data, and a server's state below var.
func home(t *testing.T) (dir string, state file.Options) {
	dir = t.TempDir()
	for _, name := range []string{"data/f", "var/tls/ca.key", "var/tls/deep/f", "var/token", "var/tier/blocks/1", "var/tier/data/f", "data/goosefs-backup-1.gz"} {
		put(t, filepath.Join(dir, name), name)
	}
	must(t, os.Symlink("var", dir+"/way"))
	return dir, file.Options{Hidden: hidden.NewSet(func() []hidden.Place {
		return []hidden.Place{
			{Path: dir + "/way/tls"}, {Path: dir + "/var/token"}, {Path: dir + "/var/later"}, {Path: dir + "/var/tier", Shared: true}, {Path: dir + "/var/tier/blocks"},
		}
	})}
}

func mountHiding(t *testing.T, dir string, state file.Options) *file.UFS {
	t.Helper()
	u, err := file.New(dir, state)
	must(t, err)
	t.Cleanup(func() { u.Close() })
	return u
}

func TestSourceInHiddenPlaceIsRefused(t *testing.T) {
	dir, state := home(t)
	must(t, os.Symlink("var/tls/deep", dir+"/link"))
	for _, base := range []string{dir + "/var/tls", dir + "/var/tls/deep", dir + "/link", "/proc/self/root" + dir + "/var/tls", dir + "/var/tier/blocks"} {
		if _, err := file.New(base, state); ufs.Errno(err) != syscall.EACCES || !strings.Contains(err.Error(), "no source may show") {
			t.Errorf("%s: %v", base, err)
		}
	}
	for base, name := range map[string]string{dir + "/var/tier": "data/f", dir + "/var/tier/data": "f"} { // a shared folder
		_, err := mountHiding(t, base, state).Stat(t.Context(), name)
		must(t, err)
	}

	must(t, os.Symlink("data", dir+"/base"))
	u := mountHiding(t, dir+"/base", state)
	must(t, os.Remove(dir+"/base"))
	must(t, os.Symlink("var/tls", dir+"/base"))
	if _, err := u.Stat(t.Context(), "ca.key"); ufs.Errno(err) != syscall.EACCES {
		t.Errorf("after the source's path has become a link to the state: %v", err)
	}
}

func TestHiddenPlacesBelowASource(t *testing.T) {
	dir, state := home(t)
	u, ctx := mountHiding(t, dir, state), t.Context()
	key, err := mount(t, dir).Stat(ctx, "var/tls/ca.key")
	must(t, err)
	for link, to := range map[string]string{"relative": "../var/tls", "absolute": dir + "/var/tls/ca.key", "deep": "../way/tls/deep", "up": ".."} {
		must(t, os.Symlink(to, filepath.Join(dir, "data", link)))
	}
	must(t, os.Link(dir+"/var/token", dir+"/data/hard"))
	put(t, dir+"/var/later/f", "made after the mount")
	move := func(from, to string) error {
		there, _ := u.Stat(ctx, from) // a hidden file has no version
		_, err := u.MoveFile(ctx, ufs.Object{Name: from, Version: there.Version}, ufs.Object{Name: to})
		return err
	}
	for _, name := range []string{
		"var/tls", "var/tls/ca.key", "way/tls/ca.key", "data/relative/ca.key", "data/deep/f", "data/up/var/token", "data/hard", "var/later/f", "var/tier/data/f",
		"data/goosefs-backup-1.gz",
	} {
		_, stat := u.Stat(ctx, name)
		_, open := u.Open(ctx, name, key.Version, 0, 1)
		_, write := u.PutFile(ctx, ufs.Draft{Name: name, Token: "t", Over: key.Version, Mode: 0o644}, []byte("x"))
		_, change := u.SetAttributes(ctx, ufs.Object{Name: name, Version: key.Version}, new(os.FileMode(0o777)), key.ModTime)
		for op, err := range map[string]error{
			"stat": stat, "open": open, "write": write, "chmod": change, "remove": u.Remove(ctx, name), "mkdir": u.PutDir(ctx, name+"/d", 0o755),
			"move out": move(name, "data/out"), "move in": move("data/f", name),
		} {
			if ufs.Errno(err) != syscall.EACCES {
				t.Errorf("%s %s: %v", op, name, err)
			}
		}
	}
	if _, err := u.Open(ctx, "data/absolute", key.Version, 0, 1); ufs.Errno(err) != syscall.EACCES {
		t.Errorf("an absolute link: %v", err)
	}
	for what, err := range map[string]error{"folder": u.MoveDir(ctx, "var", "moved", nil), "link": u.MoveDir(ctx, "way", "moved", nil), "removal": u.Remove(ctx, "way")} {
		if ufs.Errno(err) != syscall.EACCES {
			t.Errorf("the %s on the way to the state: %v", what, err)
		}
	}
	for folder, want := range map[string]int{"var": 0, "data": 1} {
		shown := 0
		for info, err := range u.List(ctx, folder) {
			must(t, err)
			if info.Omitted == nil {
				shown++
			} else if info.Name != "up" && ufs.Errno(info.Omitted) != syscall.ENOENT { // with other errors a master keeps what it knows
				t.Errorf("%s: %v", info.Name, info.Omitted)
			}
		}
		if shown != want {
			t.Errorf("%s shows %d entries", folder, shown)
		}
	}
	put(t, dir+"/var/tls/.goosefs-1.tmp", "")
	if swept, err := u.Sweep(ctx, 0); swept != 0 || err != nil {
		t.Errorf("swept %d: %v", swept, err)
	}
	must(t, u.PutDir(ctx, "var/mine", 0o755))
	must(t, u.MoveDir(ctx, "data", "var/mine/data", nil))
}

func TestLinkThatChangesLeadsToNothingHidden(t *testing.T) {
	dir, state := home(t)
	u := mountHiding(t, dir, state)
	key, err := mount(t, dir).Stat(t.Context(), "var/tls/ca.key")
	must(t, err)
	put(t, dir+"/a/ca.key", "harmless")
	must(t, os.Symlink("var/tls", dir+"/b"))
	stop := make(chan struct{})
	var swapping sync.WaitGroup
	swapping.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				unix.Renameat2(unix.AT_FDCWD, dir+"/a", unix.AT_FDCWD, dir+"/b", unix.RENAME_EXCHANGE)
			}
		}
	})
	defer swapping.Wait()
	defer close(stop)
	for range 2000 {
		if r, err := u.Open(t.Context(), "a/ca.key", key.Version, 0, key.Size); err == nil {
			text, _ := io.ReadAll(r)
			r.Close()
			t.Fatalf("read %q", text)
		}
	}
}
