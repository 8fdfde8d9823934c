package mount

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

func openToLock(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// Programs on two hosts count together, under a lock, in a file that each of them replaces.
func TestLocksHoldAcrossMounts(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 1 << 20, Quota: 64 << 20})
	mounts := []string{writable(t, c), writable(t, c)}
	const each = 25
	count := func(dir string) error {
		f, err := os.OpenFile(dir+"/lock", os.O_CREATE|os.O_RDWR, 0o666)
		if err != nil {
			return err
		}
		defer f.Close()
		for err = unix.EINTR; err == unix.EINTR; {
			err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
		}
		if err != nil {
			return err
		}
		n := 0
		if b, err := os.ReadFile(dir + "/count"); err == nil {
			n, _ = strconv.Atoi(string(b))
		} else if !os.IsNotExist(err) {
			return err
		}
		return os.WriteFile(dir+"/count", []byte(strconv.Itoa(n+1)), 0o666)
	}
	var counting sync.WaitGroup
	for _, dir := range mounts {
		for range 2 {
			counting.Go(func() {
				for range each {
					if err := count(dir); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
	}
	counting.Wait()
	if b, err := os.ReadFile(mounts[0] + "/count"); err != nil || string(b) != strconv.Itoa(4*each) {
		t.Errorf("counted to %q, %v", b, err)
	}
}

func TestByteRangesAcrossMounts(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 1 << 20, Quota: 64 << 20})
	a, b := openToLock(t, writable(t, c)+"/x"), openToLock(t, writable(t, c)+"/x")
	lock := func(f *os.File, kind int16, from, length int64) error {
		return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: kind, Start: from, Len: length})
	}
	for i, step := range []struct {
		f            *os.File
		kind         int16
		from, length int64
		want         error
	}{
		{a, unix.F_WRLCK, 10, 10, nil},
		{b, unix.F_WRLCK, 15, 1, syscall.EAGAIN},
		{b, unix.F_RDLCK, 0, 0, syscall.EAGAIN},
		{b, unix.F_WRLCK, 20, 0, nil},
		{a, unix.F_RDLCK, 100, 1, syscall.EAGAIN},
		{a, unix.F_RDLCK, 10, 10, nil}, // in the place of the other
		{b, unix.F_RDLCK, 15, 1, nil},
		{a, unix.F_UNLCK, 0, 0, nil},
		{b, unix.F_WRLCK, 0, 0, nil},
	} {
		if err := lock(step.f, step.kind, step.from, step.length); err != step.want {
			t.Errorf("step %d: %v, want %v", i, err, step.want)
		}
	}
	test := unix.Flock_t{Type: unix.F_RDLCK, Start: 5, Len: 1}
	if err := unix.FcntlFlock(a.Fd(), unix.F_GETLK, &test); err != nil || test.Type != unix.F_WRLCK {
		t.Errorf("%+v, %v", test, err)
	}
	b.Close()
	if err := unix.FcntlFlock(a.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		t.Errorf("the other program has closed the file: %v", err)
	}
}

// The next holder of a lock sees what the last one wrote to other files, though those stay open.
func TestLockCoversOtherFiles(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	runtime.LockOSThread() // a file that is written anew counts only for the thread that holds the lock
	defer runtime.UnlockOSThread()
	guards := [2]*os.File{openToLock(t, h.dirs[0]+"/lock"), openToLock(t, h.dirs[1]+"/lock")}
	for by, lock := range map[string]func(f *os.File, held bool) error{
		"flock": func(f *os.File, held bool) error {
			return unix.Flock(int(f.Fd()), map[bool]int{true: unix.LOCK_EX, false: unix.LOCK_UN}[held])
		},
		"fcntl": func(f *os.File, held bool) error {
			return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: map[bool]int16{true: unix.F_WRLCK, false: unix.F_UNLCK}[held]})
		},
	} {
		write := func(f *os.File) error { _, err := f.WriteString("new"); return err }
		for want, c := range map[string]struct {
			flags  int
			change func(*os.File) error
		}{
			"old onenew": {os.O_APPEND, write},
			"new one":    {0, func(f *os.File) error { done := make(chan error); go func() { done <- write(f) }(); return <-done }},
			"new":        {0, func(f *os.File) error { return errors.Join(f.Truncate(0), write(f)) }},
			"":           {0, func(f *os.File) error { return f.Truncate(0) }},
		} {
			name := "/" + by + " " + want
			check(t, os.WriteFile(h.dirs[0]+name, []byte("old one"), 0o644))
			f := openAs(t, h.dirs[0]+name, os.O_WRONLY|c.flags)
			check(t, lock(guards[0], true), c.change(f), lock(guards[0], false), lock(guards[1], true))
			readOnce(t, h.dirs[1]+name, []byte(want))
			check(t, lock(guards[1], false))
		}
	}
}

// The end of a lock publishes nothing that was written before it, by another process, or as another thread's half-written replacement.
func TestLockLeavesOthersFilesAlone(t *testing.T) {
	need.Installed(t, "python3")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	names := []string{"/before", "/process", "/thread"}
	for _, name := range names {
		check(t, os.WriteFile(h.dirs[0]+name, []byte("old one"), 0o644))
	}
	other := exec.Command("python3", "-c", "import os, sys; f = os.open(sys.argv[1], os.O_WRONLY); input(); os.write(f, b'new'); print(flush=True); sys.stdin.read()",
		h.dirs[0]+"/process")
	in, errIn := other.StdinPipe()
	out, errOut := other.StdoutPipe()
	check(t, errIn, errOut, other.Start())
	defer func() { check(t, in.Close(), other.Wait()) }()

	guard, before := openToLock(t, h.dirs[0]+"/lock"), openAs(t, h.dirs[0]+"/before", os.O_WRONLY)
	_, err := before.WriteString("new")
	check(t, err, unix.Flock(int(guard.Fd()), unix.LOCK_EX))
	_, told := in.Write([]byte("\n"))
	_, heard := out.Read([]byte{0})
	replaced, done := openAs(t, h.dirs[0]+"/thread", os.O_WRONLY), make(chan error)
	go func() {
		emptied := replaced.Truncate(0)
		_, err := replaced.WriteString("half")
		done <- errors.Join(emptied, err)
	}()
	check(t, told, heard, <-done, unix.Flock(int(guard.Fd()), unix.LOCK_UN))
	for _, name := range names {
		readOnce(t, h.dirs[1]+name, []byte("old one"))
	}
}

// Only the end of the holder's lock publishes its work, not another program's try to lock or unlock.
func TestOnlyTheHolderPublishes(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("old one"), 0o644))
	holder, waiter := openToLock(t, h.dirs[0]+"/lock"), openToLock(t, h.dirs[0]+"/lock")
	check(t, unix.Flock(int(holder.Fd()), unix.LOCK_EX))
	_, err := openAs(t, h.dirs[0]+"/f", os.O_WRONLY|os.O_TRUNC).WriteString("half")
	if refused := unix.Flock(int(waiter.Fd()), unix.LOCK_SH|unix.LOCK_NB); refused != unix.EAGAIN {
		t.Fatalf("a second lock: %v", refused)
	}
	check(t, err, unix.Flock(int(waiter.Fd()), unix.LOCK_UN))
	readOnce(t, h.dirs[1]+"/f", []byte("old one"))
	check(t, unix.Flock(int(holder.Fd()), unix.LOCK_SH))
	readOnce(t, h.dirs[1]+"/f", []byte("half"))
}

// A program that opens and closes a file ends its locks by fcntl, as POSIX has it, also if it only reads.
func TestCloseOfAReaderEndsALock(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	here, there := openToLock(t, h.dirs[0]+"/f"), openToLock(t, h.dirs[1]+"/f")
	lock := func(f *os.File) error {
		return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	}
	check(t, lock(here))
	_, err := here.WriteString("new")
	check(t, err)
	readOnce(t, h.dirs[0]+"/f", []byte("new"))
	check(t, lock(there))
	same(t, "for the next holder", there, []byte("new"))
}

// Two threads hold different ranges of one lock file. The end of one lock publishes its holder's work, and not the other's.
func TestEachRangeHasItsHolder(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	lock := func(f *os.File, kind int16, at int64) error {
		return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Start: at, Len: 1})
	}
	var guards, files [2]*os.File
	for i, name := range []string{"/first", "/second"} {
		check(t, os.WriteFile(h.dirs[0]+name, []byte("old one"), 0o644))
		guards[i], files[i] = openToLock(t, h.dirs[0]+"/lock"), openAs(t, h.dirs[0]+name, os.O_WRONLY)
	}
	rewrite := func(i int) error {
		locked, emptied := lock(guards[i], unix.F_WRLCK, int64(i)), files[i].Truncate(0)
		_, err := files[i].WriteString("new")
		return errors.Join(locked, emptied, err)
	}
	check(t, rewrite(0))
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		done <- rewrite(1)
	}()
	check(t, <-done, lock(guards[0], unix.F_UNLCK, 0))
	readOnce(t, h.dirs[1]+"/first", []byte("new"))
	readOnce(t, h.dirs[1]+"/second", []byte("old one"))
}

// If the next holder cannot see what was written under a lock, its end says so. The lock ends all the same.
func TestUnlockReportsUnpublishedWrites(t *testing.T) {
	h := littleRoom(t)
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("good"), 0o644))
	h.occupy(t, smallCache-3<<20)
	f, want := openToLock(t, h.dirs[0]+"/f"), randomBytes(2, 3<<20+1<<19)
	check(t, unix.Flock(int(f.Fd()), unix.LOCK_EX))
	_, err := f.Write(want)
	check(t, err)
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH); err != unix.ENOSPC {
		t.Errorf("the change to a shared lock: %v", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_UN); err != unix.ENOSPC {
		t.Errorf("the end of the lock: %v", err)
	}
	check(t, unix.Flock(int(open(t, h.dirs[1]+"/f").Fd()), unix.LOCK_EX|unix.LOCK_NB))
	check(t, os.Remove(h.dirs[0]+"/only-cached"), f.Close())
	stored(t, h, "/f", want)
}

// Locks convert, end and find deadlocks as in a local directory, on one host and between two.
func TestLocksBehaveAsOnLinux(t *testing.T) {
	need.Installed(t, "python3")
	need.Root(t) // to see which threads wait for OFD locks
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	run := func(here, there string) string {
		check(t, os.Mkdir(here, 0o755))
		out, err := exec.Command("python3", "-u", "testdata/locks.py", here, there).CombinedOutput()
		if err != nil {
			t.Fatalf("in %s and %s: %v\n%s", here, there, err, out)
		}
		return string(out)
	}
	local := t.TempDir() + "/d"
	want := run(local, local)
	t.Log(want)
	for i, name := range []string{"/one", "/two"} {
		if got := run(h.dirs[0]+name, h.dirs[i]+name); got != want {
			t.Errorf("with %d host(s):\n%s", i+1, got)
		}
	}
}

// A reader in a read-only mount holds up writers no longer than on Linux.
func TestCloseEndsALockInAReadOnlyMount(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	writer := openToLock(t, h.dirs[0]+"/f")
	dir, _ := show(t, h.Client())
	reader := open(t, dir+"/f")
	check(t, unix.FcntlFlock(reader.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}))
	lock := func() error { return unix.FcntlFlock(writer.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}) }
	failsWith(t, syscall.EAGAIN, lock())
	second, err := unix.Dup(int(reader.Fd()))
	check(t, err, unix.Close(second), lock())
}
