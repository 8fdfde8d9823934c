package mount

import (
	"os"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/filelock"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// lockKinds take an exclusive lock of a whole file, and wait for it.
func lockKinds() map[string]func(*os.File) error {
	by := func(call func(fd uintptr) error) func(*os.File) error {
		return func(f *os.File) (err error) {
			for err = unix.EINTR; err == unix.EINTR; {
				err = call(f.Fd())
			}
			return err
		}
	}
	return map[string]func(*os.File) error{
		"flock": by(func(fd uintptr) error { return unix.Flock(int(fd), unix.LOCK_EX) }),
		"fcntl": by(func(fd uintptr) error { return unix.FcntlFlock(fd, unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK}) }),
		"ofd": by(func(fd uintptr) error {
			return unix.FcntlFlock(fd, unix.F_OFD_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK})
		}),
	}
}

// revoke has the leader revoke the lease of the mount that has locked a file, without the wait for it to be overdue, and without telling that
// mount. It reclaims two locks that exclude each other.
func (h hosts) revoke(t *testing.T, path string) {
	t.Helper()
	for _, flock := range []bool{true, false} {
		reply, err := h.admin.Lock(t.Context(), client.LockRequest{Path: path, Flock: flock, Exclusive: true, Test: true})
		if check(t, err); reply.Conflict == nil {
			continue
		}
		locks := map[client.LockedFile][]filelock.Lock{reply.File: {{Program: 1, Exclusive: true}, {Program: 2}}}
		if revoked, err := h.admin.KeepLocks(t.Context(), reply.Conflict.Session, locks); err != nil || !revoked {
			t.Fatalf("revoked: %t, %v", revoked, err)
		}
		return
	}
	t.Fatalf("%s is not locked", path)
}

func writeAt(f *os.File, text string) error {
	_, err := f.WriteAt([]byte(text), 0)
	return err
}

// The leader refuses every kind of change under a lost lock, before its host has noticed. Then the descriptor fails, and a new one works.
func TestWritesUnderALostLock(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 1 << 20, Quota: 64 << 20})
	for by, lock := range lockKinds() {
		for kind, c := range map[string]struct {
			flags, size int
			publish     func(*os.File) error
		}{
			"patch":  {0, 2, (*os.File).Sync},
			"append": {os.O_APPEND, 3, (*os.File).Sync},
			"whole":  {os.O_TRUNC, 2 << 20, (*os.File).Sync},
			"new":    {os.O_CREATE, 5, (*os.File).Sync},
			"close":  {0, 6, func(f *os.File) error { fd, _ := unix.Dup(int(f.Fd())); return unix.Close(fd) }},
		} {
			name, old := "/"+by+"-"+kind, []byte(nil)
			if c.flags != os.O_CREATE {
				old = []byte("old one")
				check(t, os.WriteFile(h.dirs[0]+name, old, 0o644))
			}
			f := openAs(t, h.dirs[0]+name, os.O_RDWR|c.flags)
			check(t, lock(f))
			_, err := f.Write(randomBytes(1, c.size))
			check(t, err)
			h.revoke(t, name)

			failsWith(t, syscall.EIO, c.publish(f))
			_, written := f.Write([]byte("more"))
			failsWith(t, syscall.EIO, written, f.Truncate(1), unix.Fallocate(int(f.Fd()), 0, 0, 100), f.Sync(), lock(f))
			if _, err := f.ReadAt(make([]byte, 1), 0); len(old) > 0 {
				failsWith(t, syscall.EIO, err)
			}
			failsWith(t, syscall.EIO, f.Close())
			readOnce(t, h.dirs[1]+name, old)
			readOnce(t, h.dirs[0]+name, old)
			h.wantDropped(t, name, map[string]int64{name: int64(c.size)})

			again := openAs(t, h.dirs[0]+name, os.O_RDWR)
			check(t, lock(again), writeAt(again, "new two"), again.Close())
			stored(t, h, name, []byte("new two"))
		}
	}
}

// A small new file would go through the queue, which names no lease.
func TestLockedFileIsNotQueued(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, m := showAs(t, h.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, LazySync: true, DraftDir: t.TempDir()})
	wait.Until(t, "the mount has a session", func() bool { return m.Stats().Watched })
	guard := openToLock(t, dir+"/guard")
	check(t, lockKinds()["flock"](guard), os.Mkdir(dir+"/d", 0o755))
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		check(t, os.WriteFile(dir+"/d/"+name, []byte("x"), 0o644))
	}
	f := openToLock(t, dir+"/d/locked")
	check(t, lockKinds()["flock"](f), writeAt(f, "late"))
	h.revoke(t, "/guard") // a call about d would recall it
	failsWith(t, syscall.EIO, f.Close())
	readOnce(t, h.dirs[1]+"/d/locked", nil)
}

// As in NFS 4, a lost lock concerns only its own file. Readers without a lock go on, and so do descriptors that are opened afterwards.
func TestWhomALostLockConcerns(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	at, flock := h.dirs[0]+"/lock", lockKinds()["flock"]
	check(t, os.WriteFile(at, []byte("old"), 0o644))
	locker, reader, writer, other := open(t, at), open(t, at), openToLock(t, at), openToLock(t, h.dirs[0]+"/other")
	check(t, flock(locker), writeAt(writer, "bad"), writeAt(other, "fine"))
	h.revoke(t, "/lock")
	check(t, flock(openToLock(t, h.dirs[0]+"/next"))) // so the mount hears of it
	_, read := locker.ReadAt(make([]byte, 1), 0)
	failsWith(t, syscall.EIO, read, unix.Flock(int(locker.Fd()), unix.LOCK_UN), writeAt(writer, "bad"))
	same(t, "a reader without a lock", reader, []byte("old"))
	again := openToLock(t, at)
	check(t, flock(again), writeAt(again, "new"))
	failsWith(t, syscall.EIO, writeAt(writer, "bad"), writer.Close(), locker.Close())
	check(t, again.Close(), other.Close())
	readOnce(t, h.dirs[1]+"/lock", []byte("new"))
	readOnce(t, h.dirs[1]+"/other", []byte("fine"))
}

// What an unlock could not publish stays bound to the lease.
func TestUnpublishedWritesNeedTheirLease(t *testing.T) {
	h := littleRoom(t)
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("good"), 0o644))
	h.occupy(t, smallCache-3<<20)
	f, guard, flock := openToLock(t, h.dirs[0]+"/f"), openToLock(t, h.dirs[0]+"/guard"), lockKinds()["flock"]
	check(t, flock(f), flock(guard), writeAt(f, string(randomBytes(2, 3<<20+1<<19))))
	failsWith(t, syscall.ENOSPC, unix.Flock(int(f.Fd()), unix.LOCK_UN))
	h.revoke(t, "/guard")
	check(t, os.Remove(h.dirs[0]+"/only-cached"))
	failsWith(t, syscall.EIO, f.Close())
	stored(t, h, "/f", []byte("good"))
}

// Two hosts are cut off while they hold locks. A third takes one of those and releases it, and then the leader changes. The new one knows
// whose locks are intact.
func TestCutOffHostLosesItsLock(t *testing.T) {
	need.Long(t, "waits for a lease to end")
	h := twoHosts(t, rolestest.Options{Masters: 3, Workers: 1})
	var files []*os.File
	flock := lockKinds()["flock"]
	for _, name := range []string{"/taken", "/kept"} {
		check(t, os.WriteFile(h.dirs[1]+name, []byte("1000"), 0o644))
		dir, _ := h.farHost(t)
		f := openToLock(t, dir+name)
		check(t, flock(f), writeAt(f, "1001"))
		files = append(files, f)
	}
	h.Isolate("far")
	third := openToLock(t, h.dirs[1]+"/taken")
	check(t, flock(third), writeAt(third, "1100"), third.Close())
	h.StopMaster(h.Leader())
	h.Leader()
	h.Join("far")
	failsWith(t, syscall.EIO, files[0].Sync(), files[0].Close())
	check(t, files[1].Sync(), files[1].Close())
	stored(t, h, "/taken", []byte("1100"))
	stored(t, h, "/kept", []byte("1001"))
	h.wantDropped(t, "/", map[string]int64{"/taken": 4})
}

// A read-only mount has no drafts to drop. It loses the lock, and goes on serving.
func TestReadOnlyMountLosesALock(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.WriteFile(h.dirs[1]+"/lock", []byte("text"), 0o644), os.WriteFile(h.dirs[1]+"/next", nil, 0o644))
	dir, _ := showAs(t, h.ClientOn(0), fuse.Options{UID: -1, GID: -1})
	locker, flock := open(t, dir+"/lock"), lockKinds()["flock"]
	check(t, flock(locker))
	h.revoke(t, "/lock")
	check(t, flock(open(t, dir+"/next"))) // so the mount hears of it
	_, read := locker.ReadAt(make([]byte, 1), 0)
	failsWith(t, syscall.EIO, read)
	readOnce(t, dir+"/lock", []byte("text"))
}
