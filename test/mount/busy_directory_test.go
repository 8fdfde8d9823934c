package mount

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/mem"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/scheme"

	"golang.org/x/sys/unix"
)

// slowStore takes its time to say whether it has the name "slow".
type slowStore struct {
	ufs.UFS
	asked  func()
	answer <-chan struct{}
}

func (s slowStore) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if name == "slow" {
		s.asked()
		select {
		case <-s.answer:
		case <-ctx.Done():
		}
	}
	return s.UFS.Stat(ctx, name)
}

// busyDirectory has the second host open /d/old and /d/stays, and then a call of it hold the kernel's lock of /d. Meanwhile the first host
// renames /d/old to /d/new. free lets the call go on, and waits for it.
func busyDirectory(t *testing.T) (h hosts, free func()) {
	asked, answer := make(chan struct{}), make(chan struct{})
	slow := slowStore{mem.New(), sync.OnceFunc(func() { close(asked) }), answer}
	h = twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, OpenUFS: func(uri string, options map[string]string) (ufs.UFS, string, error) {
		if uri == "mem://slow" {
			return slow, "mem", nil
		}
		return scheme.Open(uri, options)
	}})
	check(t, h.admin.Mount(t.Context(), "/other", "mem://slow", client.MountOptions{}), os.Mkdir(h.dirs[0]+"/d", 0o755))
	for _, name := range []string{"old", "stays", "moves"} {
		check(t, os.WriteFile(h.dirs[0]+"/d/"+name, []byte(name), 0o644))
	}
	check(t, os.Mkdir(h.dirs[0]+"/d/sub", 0o755), os.WriteFile(h.dirs[0]+"/d/sub/f", []byte("precious"), 0o644))
	readOnce(t, h.dirs[1]+"/d/sub/f", []byte("precious"))
	open(t, h.dirs[1]+"/d/old")
	open(t, h.dirs[1]+"/d/stays")
	var renaming sync.WaitGroup
	renaming.Go(func() { _ = unix.Rename(h.dirs[1]+"/d/moves", h.dirs[1]+"/other/slow") }) // it only holds the lock
	free = sync.OnceFunc(func() { close(answer); renaming.Wait() })
	t.Cleanup(free)
	<-asked
	check(t, os.Rename(h.dirs[0]+"/d/old", h.dirs[0]+"/d/new"))
	return h, free
}

// An open does not find a file by a name that it has lost, though the kernel could not be told yet.
func TestRenameReachesABusyDirectory(t *testing.T) {
	h, free := busyDirectory(t)
	timer := time.AfterFunc(300*time.Millisecond, free) // the kernel needs the lock to find that a name is not there
	defer timer.Stop()
	readOnce(t, h.dirs[1]+"/d/stays", []byte("stays"))
	if f, err := os.Open(h.dirs[1] + "/d/old"); !errors.Is(err, fs.ErrNotExist) {
		f.Close()
		t.Errorf("the open by the old name gives %v", err)
	}
	readOnce(t, h.dirs[1]+"/d/new", []byte("old"))
}

// A path does not lead into a directory that another host has renamed, though the kernel could not be told yet.
func TestMovedDirectoryInABusyOne(t *testing.T) {
	need.Long(t, "uses much processor time")
	for name, call := range map[string]func(dir string) error{
		"overwrite": func(dir string) error { return os.WriteFile(dir+"/f", []byte("new"), 0o644) },
		"create":    func(dir string) error { return os.WriteFile(dir+"/g", []byte("new"), 0o644) },
		"mkdir":     func(dir string) error { return os.Mkdir(dir+"/e", 0o755) },
		"unlink":    func(dir string) error { return unix.Unlink(dir + "/f") },
		"truncate":  func(dir string) error { return os.Truncate(dir+"/f", 0) },
	} {
		for _, isOpen := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", isOpen), func(t *testing.T) {
				h, free := busyDirectory(t)
				if isOpen {
					open(t, h.dirs[1]+"/d/sub")
				}
				check(t, os.Rename(h.dirs[0]+"/d/sub", h.dirs[0]+"/d/kept"), os.Mkdir(h.dirs[0]+"/d/sub", 0o755), os.WriteFile(h.dirs[0]+"/d/sub/f", nil, 0o644))
				defer time.AfterFunc(50*time.Millisecond, free).Stop() // the kernel needs the lock to look the name up
				check(t, call(h.dirs[1]+"/d/sub"))
				readOnce(t, h.dirs[0]+"/d/kept/f", []byte("precious"))
				if names, err := os.ReadDir(h.dirs[0] + "/d/kept"); err != nil || len(names) != 1 {
					t.Errorf("the renamed directory has %v; %v", names, err)
				}
			})
		}
	}
}

// The kernel moves no directory to another parent during a rename. One that no program uses is found all the same, and an open one afterwards.
func TestDirectoryMovesDuringARename(t *testing.T) {
	h, free := busyDirectory(t)
	check(t, os.MkdirAll(h.dirs[0]+"/from/unused", 0o755), os.Mkdir(h.dirs[0]+"/from/open", 0o755), os.Mkdir(h.dirs[0]+"/to", 0o755))
	check(t, unix.Access(h.dirs[1]+"/from/unused", unix.F_OK))
	held := open(t, h.dirs[1]+"/from/open")
	for _, name := range []string{"/unused", "/open"} {
		check(t, os.Rename(h.dirs[0]+"/from"+name, h.dirs[0]+"/to"+name))
	}
	wait.Until(t, "the unused directory is found", func() bool { return unix.Access(h.dirs[1]+"/to/unused", unix.F_OK) == nil })
	failsWith(t, unix.ESTALE, unix.Access(h.dirs[1]+"/to/open", unix.F_OK)) // so the rename has not ended by itself
	free()
	wait.Until(t, "the open directory is found", func() bool { return unix.Access(h.dirs[1]+"/to/open", unix.F_OK) == nil })
	check(t, unix.Mkdirat(int(held.Fd()), "new", 0o755), unix.Access(h.dirs[0]+"/to/open/new", unix.F_OK))
}

// A process does not leave the mount to another while the kernel holds one of its threads.
func TestHushWaitsForTheKernel(t *testing.T) {
	h, free := busyDirectory(t)
	waiting, stop := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer stop()
	if h.mounts[1].Hush(waiting); waiting.Err() == nil {
		t.Error("it has not waited")
	}
	free()
	h.mounts[1].Hush(t.Context())
}
