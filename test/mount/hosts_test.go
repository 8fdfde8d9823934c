package mount

import (
	"bytes"
	"context"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

func openAs(t *testing.T, path string, flags int) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, flags, 0o644)
	check(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func stored(t *testing.T, h hosts, name string, want []byte) {
	t.Helper()
	check(t, h.flush(t.Context(), "/"))
	if got, err := os.ReadFile(h.Root + name); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the store has of %s: %s; %v", name, difference(got, want), err)
	}
}

// 1,000 synced writes of 4 KiB into 1 GiB send their own bytes, and nothing to workers. The holes stay holes.
func TestSyncCostsWhatChanged(t *testing.T) {
	need.Long(t, "uses much processor time")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, h.Cluster, "image", nil)
	check(t, os.Truncate(h.Root+"/image", 1<<30))
	f, page := openAs(t, h.dirs[1]+"/image", os.O_WRONLY), randomBytes(1, 4096)
	before := h.Net.Sent("client", rolestest.MasterName(0))
	for i := range int64(1000) {
		_, err := f.WriteAt(page, i<<20)
		check(t, err, f.Sync())
	}
	if masters, workers := h.Net.Sent("client", rolestest.MasterName(0))-before, h.Net.Sent("client", rolestest.WorkerName(0)); masters < 4096_000 || masters+workers > 6<<20 {
		t.Errorf("the mount has sent %d bytes to the masters and %d to the worker", masters, workers)
	}
	check(t, f.Close(), h.flush(t.Context(), "/"))
	for _, dir := range []string{h.dirs[0], h.Root} {
		got := make([]byte, 8192)
		if _, err := open(t, dir+"/image").ReadAt(got, 999<<20); err != nil || !bytes.Equal(got, append(page[:4096:4096], make([]byte, 4096)...)) {
			t.Errorf("%s has other bytes; %v", dir, err)
		}
	}
	var st unix.Stat_t
	if err := unix.Stat(h.Root+"/image", &st); err != nil || st.Size != 1<<30 || st.Blocks*512 > 64<<20 {
		t.Errorf("the store has %d bytes in %d blocks; %v", st.Size, st.Blocks, err)
	}
}

// Many small changes are written anew in between, and more ranges than one patch takes are joined. A client that knows no parts reads that
// through a worker.
func TestManyPieces(t *testing.T) {
	need.Long(t, "uses much processor time")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	want := randomBytes(1, 2<<20)
	write(t, h.Cluster, "f", want)
	log, edit := openAs(t, h.dirs[0]+"/f", os.O_WRONLY|os.O_APPEND), openAs(t, h.dirs[1]+"/f", os.O_WRONLY)
	for at := 0; at < 5000*100; at += 100 {
		want[at]++
		_, err := edit.WriteAt(want[at:at+1], int64(at))
		check(t, err)
	}
	for i := range 600 {
		_, err := log.Write([]byte{byte(i)})
		check(t, err, log.Sync())
		want = append(want, byte(i))
	}
	check(t, edit.Sync())
	info := stat(t, h.admin, "/f")
	info.Patched = false
	f, got := h.admin.OpenInfo(info), make([]byte, len(want))
	defer f.Close()
	if _, err := f.ReadAt(t.Context(), got, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("through a worker: %s; %v", difference(got, want), err)
	}
	readOnce(t, h.dirs[0]+"/f", want)
	stored(t, h, "/f", want)
}

// An open log is published without being asked, and another host follows it. A file that is being written anew is not, nor at a stop.
func TestOpenFilesArePublished(t *testing.T) {
	need.Root(t) // others unmount by a child process, whose close of the open files would publish them
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, h.Cluster, "model", []byte("good"))
	write(t, h.Cluster, "table", []byte("1234"))
	dir, m := showAs(t, h.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, UnmountWait: time.Millisecond})
	model, table, log := openAs(t, dir+"/model", os.O_WRONLY|os.O_TRUNC), openAs(t, dir+"/table", os.O_WRONLY), openAs(t, dir+"/log", os.O_WRONLY|os.O_CREATE)
	tail := open(t, h.dirs[0]+"/log")
	for _, f := range []*os.File{model, table, log} {
		_, err := f.WriteString("ha")
		check(t, err)
	}
	wait.Until(t, "the other host sees the log", func() bool { return string(all(t, tail)) == "ha" })
	readOnce(t, h.dirs[0]+"/table", []byte("1234"))
	check(t, m.Unmount(context.Background()))
	stored(t, h, "/table", []byte("ha34"))
	stored(t, h, "/model", []byte("good"))
}

// An open file that nobody has cached stays readable, however it is removed. One that does not fit into the cache stays in the store.
func TestOpenFileOutlivesItsObject(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 16 << 20, BlockSize: 1 << 20})
	want, huge, ctx := randomBytes(1, 3<<20), randomBytes(2, 20<<20), t.Context()
	check(t, os.Mkdir(h.Root+"/d", 0o755))
	for name, remove := range map[string]func() error{
		"/waited": func() error { return h.admin.Remove(ctx, "/waited", client.RemoveOptions{}) },
		"/d/f":    func() error { return h.admin.Remove(ctx, "/d", client.RemoveOptions{Recursive: true}) },
		"/here":   func() error { return os.Remove(h.dirs[1] + "/here") },
	} {
		write(t, h.Cluster, name, want)
		_, err := h.admin.Stat(ctx, name, client.StatOptions{Sync: true})
		f := open(t, h.dirs[1]+name)
		check(t, err, remove(), h.flush(ctx, "/"))
		if _, err := os.Stat(h.Root + name); err == nil {
			t.Errorf("the store still has %s", name)
		}
		same(t, name, f, want)
		check(t, f.Close())
	}
	write(t, h.Cluster, "huge", huge)
	_, err := h.admin.Stat(ctx, "/huge", client.StatOptions{Sync: true})
	f := open(t, h.dirs[1]+"/huge")
	if refused := h.admin.Remove(ctx, "/huge", client.RemoveOptions{}); errnoOf(refused) != syscall.EBUSY {
		t.Errorf("a removal that waits for the store: %v", refused)
	}
	check(t, err, os.Remove(h.dirs[0]+"/huge"))
	same(t, "the huge file", f, huge)
	check(t, f.Close())
	wait.Until(t, "store and cache drop it", func() bool {
		_, err := os.Stat(h.Root + "/huge")
		return err != nil && cachedBlocks(t, h.admin) == 0
	})
}

// A mount that is cut off delays a change for its lease only, and opens no old version meanwhile. Its open files outlive the leader.
func TestSilentHost(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 3, Workers: 1})
	h.dirs[1], _ = h.farHost(t)
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("old"), 0o644), os.WriteFile(h.dirs[0]+"/open", []byte("kept"), 0o644))
	readOnce(t, h.dirs[1]+"/f", []byte("old"))
	kept, err := os.Open(h.dirs[1] + "/open")
	check(t, err, os.Remove(h.dirs[0]+"/open"))
	defer kept.Close()
	for i := range h.Masters {
		h.Net.Silence(rolestest.MasterName(i), "far")
	}
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("new"), 0o644))
	healed := time.AfterFunc(100*time.Millisecond, func() { h.Join("far") })
	defer healed.Stop()
	readOnce(t, h.dirs[1]+"/f", []byte("new"))
	h.StopMaster(h.Leader())
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("newer"), 0o644), h.flush(t.Context(), "/"))
	readOnce(t, h.dirs[1]+"/f", []byte("newer"))
	same(t, "the removed file", kept, []byte("kept"))
}

// Another program replaces an object of which a change is pending. A small file has all its bytes, and both versions survive.
func TestConflictWithAPatch(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	want := randomBytes(1, 200_000)
	write(t, h.Cluster, "f", want)
	f := openAs(t, h.dirs[0]+"/f", os.O_WRONLY|os.O_APPEND)
	_, err := f.WriteString("more")
	check(t, err, f.Close())
	write(t, h.Cluster, "f", []byte("theirs"))
	if err := h.flush(t.Context(), "/"); err == nil { // the store had the change before the other program wrote
		stored(t, h, "/f", []byte("theirs"))
		return
	}
	_, _, err = h.admin.Resolve(t.Context(), "/f", client.KeepGooseFS)
	check(t, err)
	stored(t, h, "/f", append(want, "more"...))
}

func TestTimesHaveNanoseconds(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	accessed, modified := time.Unix(1_000_000, 987_654_321), time.Unix(2_000_000, 123_456_789)
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("x"), 0o644), os.Chtimes(h.dirs[0]+"/f", accessed, modified))
	var st unix.Stat_t
	if err := unix.Stat(h.dirs[1]+"/f", &st); err != nil || st.Atim.Nano() != accessed.UnixNano() || st.Mtim.Nano() != modified.UnixNano() {
		t.Errorf("the other host has the times %v and %v; %v", st.Atim, st.Mtim, err)
	}
}

// Passthrough would keep the old bytes, so even a read-only mount does not use it for a source that others can write.
func TestReadOnlyMountFollowsChanges(t *testing.T) {
	need.Root(t) // for passthrough
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, TrustDisks: true})
	old := randomBytes(1, 2<<20)
	write(t, h.Cluster, "f", old)
	dir, m := show(t, h.ClientOn(0))
	readOnce(t, dir+"/f", old)
	readOnly, writable := direct(t, m, dir+"/f"), open(t, h.dirs[0]+"/f")
	same(t, "before the change", readOnly, old)
	same(t, "before the change", writable, old)
	f := openAs(t, h.dirs[1]+"/f", os.O_WRONLY)
	_, err := f.WriteString("new")
	check(t, err, f.Close())
	now := append([]byte("new"), old[3:]...)
	check(t, unix.Flock(int(readOnly.Fd()), unix.LOCK_SH))
	same(t, "on a read-only mount", readOnly, now)
	same(t, "on a writable mount", writable, now)
}

// A mapping reaches what another host has added to its file, though the program has not asked for the length.
func TestMappingFollowsGrowth(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	want := randomBytes(1, 100_000)
	write(t, h.Cluster, "f", want[:5000])
	f := open(t, h.dirs[0]+"/f")
	mapped, err := h.mmap(f, len(want))
	check(t, err)
	defer mapped.close()
	_, err = mapped.read(0, 5000)
	check(t, err)
	other := openAs(t, h.dirs[1]+"/f", os.O_WRONLY|os.O_APPEND)
	_, err = other.Write(want[5000:])
	check(t, err, other.Sync(), unix.Flock(int(f.Fd()), unix.LOCK_SH))
	if got, err := mapped.read(0, len(want)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the mapping has %s; %v", difference(got, want), err)
	}
}

// lateHost takes so long to acknowledge each change.
type lateHost time.Duration

func (lateHost) Changed([]string, []int64, bool) {}

func (l lateHost) Settle(context.Context) { time.Sleep(time.Duration(l)) }

// addLateHost gives the cluster such a host until the test ends.
func (h hosts) addLateHost(t *testing.T, by time.Duration) {
	t.Helper()
	var running sync.WaitGroup
	session := h.Client().NewSession(1, lateHost(by))
	check(t, session.SubscribeTree(t.Context(), "/"))
	running.Go(func() { _ = session.Run(t.Context()) })
	t.Cleanup(running.Wait)
	wait.Until(t, "the late host has a session", session.Leased)
}

// Before a small file is changed, its bytes go into the cache. A flush must not take them to the store again and again before the change comes.
func TestChangeOutrunsAFlush(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, h.Cluster, "f", []byte("old"))
	f := openAs(t, h.dirs[0]+"/f", os.O_WRONLY|os.O_APPEND)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	h.addLateHost(t, 100*time.Millisecond)
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			_ = h.flush(ctx, "/")
		}
	})
	_, err := f.WriteString(" and new")
	check(t, err, f.Close())
	stored(t, h, "/f", []byte("old and new"))
}
