package mount

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// A rename that waits for the store has the open file cached that it replaces. The worker must not wait for the rename in turn.
func TestWaitingRenameOverAnOpenFile(t *testing.T) {
	h, old := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1}), randomBytes(1, 3<<20)
	write(t, h.Cluster, "next", []byte("new"))
	write(t, h.Cluster, "f", old)
	f := openAs(t, h.dirs[1]+"/f", os.O_RDWR) // which reads nothing ahead
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	check(t, h.admin.Replace(ctx, "/next", "/f"))
	stored(t, h, "/f", []byte("new"))
	same(t, "the replaced file", f, old)
}

// Removed files that are open leave a third of the cache to writers. The others stay in the store until they are closed.
func TestRemovedFilesLeaveRoom(t *testing.T) {
	h := littleRoom(t)
	old, next := randomBytes(1, 7<<20), randomBytes(2, 5<<20)
	for _, name := range []string{"a", "b", "other"} {
		write(t, h.Cluster, name, old)
	}
	a, b := open(t, h.dirs[1]+"/a"), open(t, h.dirs[1]+"/b")
	check(t, os.Remove(h.dirs[0]+"/a"), h.flush(t.Context(), "/"), os.Remove(h.dirs[0]+"/b"))
	if err := h.admin.Drain(t.Context(), "/", 0, nil); err == nil {
		t.Error("the store has dropped both files")
	}
	check(t, os.WriteFile(h.dirs[0]+"/other", next, 0o644))
	same(t, "the cached file", a, old)
	same(t, "the file in the store", b, old)
	check(t, a.Close(), b.Close())
	stored(t, h, "/other", next)
	if left, err := os.ReadDir(h.Root); err != nil || len(left) != 1 {
		t.Errorf("the store has %v; %v", left, err)
	}
}

// A checkpoint is saved again and again, while a reader keeps the first one, which takes most of the cache.
func TestSavesBesideAReader(t *testing.T) {
	const size = 10 << 20
	h := littleRoom(t)
	write(t, h.Cluster, "f", randomBytes(0, size))
	f := open(t, h.dirs[1]+"/f")
	for i := range uint64(3) {
		check(t, os.WriteFile(h.dirs[0]+"/next", randomBytes(i+1, size), 0o644))
		check(t, os.Rename(h.dirs[0]+"/next", h.dirs[0]+"/f"))
	}
	stored(t, h, "/f", randomBytes(3, size))
	same(t, "the first checkpoint", f, randomBytes(0, size))
}

// The room of a removed file is free for the next one as soon as it is closed.
func TestClosedFileLeavesItsRoom(t *testing.T) {
	h, want := littleRoom(t), randomBytes(1, 7<<20)
	names := []string{"/a", "/b", "/c", "/d"}
	for _, name := range names {
		write(t, h.Cluster, name, want)
	}
	for _, name := range names {
		f := open(t, h.dirs[1]+name)
		check(t, h.admin.Remove(t.Context(), name, client.RemoveOptions{}))
		same(t, name, f, want)
		check(t, f.Close())
		wait.Until(t, "the mount has heard of the close", func() bool { return h.mounts[1].Stats().Open == 0 })
	}
}

// The cache keeps a replaced file on another worker than its open descriptor knows. Only that one can still serve an open by the
// descriptor's name, or the second try of an open that the rename has overtaken.
func TestReplacedFileIsOpenedWhereItIsKept(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: 1 << 20, Quota: 256 << 20})
	live := func(n int) {
		wait.Until(t, "the masters know the workers", func() bool {
			workers, err := h.admin.Workers(t.Context())
			return err == nil && len(slices.DeleteFunc(workers, func(w client.Worker) bool { return !w.Live })) == n
		})
	}
	h.StopWorker(1)
	live(1)
	through := map[string]string{"goosefs.user.file.writetype.default": "CACHE_THROUGH"}
	check(t, h.admin.ChangeSettings(t.Context(), "/", client.SettingsChange{Properties: through}))
	const files, size = 16, 1_200_000 // the second worker gets half of them
	var held []*os.File
	for i := range files {
		check(t, os.WriteFile(fmt.Sprint(h.Root, "/", i), randomBytes(uint64(i), size), 0o644))
	}
	for i := range files {
		held = append(held, open(t, fmt.Sprint(h.dirs[1], "/", i)))
	}
	h.StartWorker(1)
	live(2)
	check(t, h.admin.Free(t.Context(), "/", true))
	wait.Until(t, "the cache is empty", func() bool { return cachedBlocks(t, h.admin) == 0 })
	for i, f := range held {
		check(t, os.WriteFile(h.dirs[0]+"/next", []byte("next"), 0o644), os.Rename(h.dirs[0]+"/next", fmt.Sprint(h.dirs[0], "/", i)))
		readOnce(t, fmt.Sprint("/proc/self/fd/", f.Fd()), randomBytes(uint64(i), size))
	}
}
