package fuse

import (
	"context"
	"os"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/filelock"
	"goosefs/internal/wire/history"

	"golang.org/x/sys/unix"
)

// closingHolder are masters that hear of the end of another host's flock only while a call waits for that.
type closingHolder struct {
	*memTree
	ended atomic.Bool
}

func (m *closingHolder) Bind(*history.Binding) Tree { return m }

func (m *closingHolder) Lock(_ context.Context, r client.LockRequest) (client.LockReply, error) {
	if m.ended.CompareAndSwap(false, r.Wait > 0); m.ended.Load() {
		return client.LockReply{}, nil
	}
	r.Session++
	return client.LockReply{Conflict: &r.Lock}, nil
}

// HDF5 closes a locked file on one host, and then tries the lock once on another.
func TestLockOfAClosedFileIsFree(t *testing.T) {
	tree := newMemTree()
	tree.put("/f", []byte("x"))
	dir, _ := mounted(t, &closingHolder{memTree: tree}, Options{})
	f, err := os.Open(dir + "/f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		t.Error(err)
	}
}

// The next process of a mount knows the locks of its programs.
func TestLocksAreKept(t *testing.T) {
	file, err := newKept()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	k, err := mapKept(file)
	if err != nil {
		t.Fatal(err)
	}
	defer k.unmap()
	none := func(uint64) bool { return false }
	first := newLockTable(k, none)
	lock := func(program, from, to uint64) filelock.Lock {
		return filelock.Lock{Owner: filelock.Owner{Session: first.session, Program: program}, Exclusive: program%2 == 0, First: from, Last: to, PID: 7}
	}
	f := &lockedFile{file: "0123456789abcdef", handles: map[uint64]uint64{1: 11, 2: 12}}
	first.set(5, f, []filelock.Lock{lock(1, 0, 9), lock(2, 20, 29)})
	first.set(5, f, filelock.Without(f.locks, lock(1, 0, 0).Owner, 3, 4))
	first.set(6, &lockedFile{file: "fedcba9876543210"}, []filelock.Lock{lock(3, 0, 1)})
	first.set(6, first.files[6], nil)
	next := newLockTable(k, none)
	got := next.files[5]
	if len(next.files) != 1 || got == nil || got.file != f.file || len(got.locks) != 3 || len(next.free) != lockSlots-3 {
		t.Fatalf("%+v", next.files)
	}
	for _, want := range []filelock.Lock{lock(1, 0, 2), lock(1, 5, 9), lock(2, 20, 29)} {
		found := false
		for _, l := range got.locks {
			found = found || l == want
		}
		if !found {
			t.Errorf("%+v is not among %+v", want, got.locks)
		}
	}
	if got.handles[1] != 11 || got.handles[2] != 12 {
		t.Errorf("handles %v", got.handles)
	}
}

// It also knows which descriptors have lost their locks.
func TestLossesAreKept(t *testing.T) {
	k, none := &kept{}, func(uint64) bool { return false }
	const first, second = 1 << handleProcess, 2 << handleProcess
	table := newLockTable(k, none)
	table.set(5, &lockedFile{handles: map[uint64]uint64{7: first | 2}}, []filelock.Lock{{Program: first | 1, Flock: true}, {Program: 7}})
	table.lose(5, first|9)
	table = newLockTable(k, none)
	for fh, want := range map[uint64]bool{
		first | 1: true, first | 2: true, first | 3: false,
		first | handleWritten | handleDirect | 9: true, first | handleWritten | 10: false, second | handleWritten | 1: false,
	} {
		if got := table.losses[5].fails(fh); got != want {
			t.Errorf("handle %x fails: %t", fh, got)
		}
	}
	if table.setLoss(5, nil); len(table.files) != 0 || len(table.free) != lockSlots {
		t.Errorf("%d files are locked, and %d slots are free", len(table.files), len(table.free))
	}
}
