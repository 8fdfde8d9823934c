package mount

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"testing"
	"time"

	"goosefs/client"
	"goosefs/roles/rolestest"
	"goosefs/ufs"
	"goosefs/ufs/mem"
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
