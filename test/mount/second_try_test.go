package mount

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/wire/history"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// overtakenTree has something happen during the first read of a file, after which that version is gone.
type overtakenTree struct {
	fuse.Tree
	meanwhile *atomic.Pointer[func()]
}

func (t overtakenTree) Bind(b *history.Binding) fuse.Tree {
	return overtakenTree{t.Tree.Bind(b), t.meanwhile}
}

func (t overtakenTree) OpenInfo(info client.Info) fuse.File {
	return overtakenFile{t.Tree.OpenInfo(info), t.meanwhile}
}

type overtakenFile struct {
	fuse.File
	meanwhile *atomic.Pointer[func()]
}

func (overtakenFile) View(context.Context, int64, int) ([]byte, func()) { return nil, nil }

func (f overtakenFile) Prepare(ctx context.Context) error {
	_, err := f.ReadAt(ctx, make([]byte, 1), 0)
	return err
}

func (f overtakenFile) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	if do := f.meanwhile.Swap(nil); do != nil {
		(*do)()
		return 0, syscall.ESTALE
	}
	return f.File.ReadAt(ctx, p, off)
}

// slowHost keeps the change of a file from returning until it is freed.
type slowHost struct {
	number  int64
	changed atomic.Bool
	heard   func()
	free    chan struct{}
}

func (h *slowHost) Changed(_ []string, files []int64, _ bool) {
	for _, number := range files {
		if number == h.number {
			h.changed.Store(true)
			h.heard()
		}
	}
}

func (h *slowHost) Settle(context.Context) {
	if h.changed.Load() {
		<-h.free
	}
}

// Another program of the host writes a file just when it is opened. The masters have the new version, and the mount does not know that
// yet. The open must not cost the kernel's second try: a busy directory may need that.
func TestOpenMeetsAWriteOfItsHost(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, c, "f", []byte("old"))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	heard := make(chan struct{})
	slow := &slowHost{number: stat(t, c.Client(), "/f").FileNumber(), heard: sync.OnceFunc(func() { close(heard) }), free: make(chan struct{})}
	session := c.Client().NewSession(1, slow)
	check(t, session.SubscribeTree(ctx, "/"))
	running.Go(func() { _ = session.Run(ctx) })
	tree := overtakenTree{fuse.FromClient(c.Client()), new(atomic.Pointer[func()])}
	dir, m := showTree(t, tree, fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	wait.Until(t, "both have a session", func() bool { return session.Leased() && m.Stats().Watched })
	written := make(chan error, 1)
	tree.meanwhile.Store(new(func() {
		running.Go(func() {
			f, err := os.OpenFile(dir+"/f", os.O_WRONLY, 0)
			if err == nil {
				_, err = f.WriteString("new")
			}
			written <- errors.Join(err, f.Close())
			slow.heard()
		})
		<-heard
	}))
	f, err := os.Open(dir + "/f")
	close(slow.free)
	check(t, err, <-written)
	defer f.Close()
	if same(t, "the file", f, []byte("new")); m.Stats().Opens != 2 {
		t.Errorf("two programs have needed %d opens", m.Stats().Opens)
	}
}

// An open has two reasons to look its path up again, and the kernel does so once.
func TestSourceChangesWhileADirectoryIsBusy(t *testing.T) {
	h, _ := busyDirectory(t)
	write(t, h.Cluster, "f", []byte("old"))
	_, err := h.admin.Stat(t.Context(), "/f", client.StatOptions{Sync: true})
	check(t, err, unix.Access(h.dirs[1]+"/f", unix.R_OK))
	write(t, h.Cluster, "f", []byte("newer"))
	readOnce(t, h.dirs[1]+"/f", []byte("newer"))
}

// A directory that another host removes while it is open is empty, as on a local disk, also if its name is used again.
func TestOpenDirectoryIsRemoved(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	var st unix.Stat_t
	for name, call := range map[string]func(d *os.File) error{
		"list":   func(d *os.File) error { _, err := d.ReadDir(1); return err },
		"stat":   func(d *os.File) error { return unix.Fstatat(int(d.Fd()), "f", &st, 0) },
		"mkdir":  func(d *os.File) error { return unix.Mkdirat(int(d.Fd()), "e", 0o755) },
		"unlink": func(d *os.File) error { return unix.Unlinkat(int(d.Fd()), "f", 0) },
		"create": func(d *os.File) error {
			fd, err := unix.Openat(int(d.Fd()), "g", unix.O_CREAT|unix.O_WRONLY, 0o644)
			if err == nil {
				unix.Close(fd)
			}
			return err
		},
	} {
		dir := h.dirs[0] + "/" + name
		check(t, os.Mkdir(dir, 0o755))
		d := open(t, h.dirs[1]+"/"+name)
		check(t, os.Remove(dir), os.Mkdir(dir, 0o755), os.WriteFile(dir+"/f", nil, 0o644))
		if err := call(d); !errors.Is(err, unix.ENOENT) && err != io.EOF {
			t.Errorf("%s in it: %v", name, err)
		}
		if err := unix.Fstat(int(d.Fd()), &st); err != nil || st.Nlink != 0 {
			t.Errorf("it has %d links; %v", st.Nlink, err)
		}
		stored(t, h, "/"+name+"/f", nil)
	}
}

// The attributes of a descriptor are those of its file, not of the one that has taken its name.
func TestAttributesOfAReplacedFile(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, m := showAs(t, h.Client(), fuse.Options{Writable: true, XAttrs: true, UID: -1, GID: -1})
	wait.Until(t, "the mount has a session", func() bool { return m.Stats().Watched })
	check(t, os.WriteFile(dir+"/f", []byte("old"), 0o644))
	old := open(t, dir+"/f")
	check(t, os.WriteFile(h.dirs[0]+"/next", []byte("new"), 0o644), os.Rename(h.dirs[0]+"/next", h.dirs[0]+"/f"))
	before := stat(t, h.admin, "/f")
	_, err := unix.Flistxattr(int(old.Fd()), nil)
	check(t, err, old.Chmod(0o600), unix.Fsetxattr(int(old.Fd()), "user.old", []byte("yes"), 0), unix.Futimes(int(old.Fd()), []unix.Timeval{{}, {}}))
	if now := stat(t, h.admin, "/f"); now.Mode != before.Mode || len(now.Xattr) > 0 || now.Modified.Before(time.Unix(1, 0)) {
		t.Errorf("the new file has mode %o, time %v and %q", now.Mode, now.Modified, now.Xattr)
	}
}
