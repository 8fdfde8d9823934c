package fuse

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A thread holds its last file until its call ends. What anyThread has found stays for a while, as others may still need it.
func TestRetriesHoldFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &view{Mounted: &Mounted{}, session: newMemSession(1, nil, nil)}
		a, b, dir := node{m, 10}, node{m, 11}, node{m, 12}
		find := func(thread uint32, n node) {
			n.hold(t.Context())
			m.retries.found(thread, n, true)
		}
		has := func(when string, thread uint32, wantA, wantB bool) {
			t.Helper()
			synctest.Wait()
			for n, want := range map[node]bool{a: wantA, b: wantB} {
				if held := m.openNodes.find(n.id) != nil; held != want || n.retried(thread) != want || n.inRetry() != want || n.retried(thread+1) {
					t.Errorf("%s: node %d is held: %t, in the retry: %t", when, n.id, held, n.retried(thread))
				}
			}
		}
		m.retries.begin(7, dir)
		find(7, a)
		find(7, a)
		time.Sleep(retryWithin - time.Millisecond)
		has("after a long wait", 7, true, false)
		find(7, b)
		has("at the next file", 7, false, true)
		m.retries.end(7)
		has("after the call", 7, false, false)

		find(7, a) // by a lookup that has outlasted the retry
		time.Sleep(retryWithin)
		has("without another request", 7, false, false)

		m.retries.begin(anyThread, dir)
		find(anyThread, a)
		time.Sleep(anyRetryWithin / 2)
		m.retries.begin(anyThread, dir)
		find(anyThread, b)
		m.retries.end(anyThread)
		has("after one of two calls", anyThread, true, true)
		time.Sleep(anyRetryWithin / 2)
		has("after the time of the first", anyThread, false, true)
		time.Sleep(anyRetryWithin / 2)
		has("after that of both", anyThread, false, false)
		if len(m.retries.users)+len(m.retries.latest) > 0 {
			t.Error("something is left")
		}
	})
}

// On a busy host the second try of a call may come late, and take long.
func TestSlowSecondTryKeepsItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &view{Mounted: &Mounted{}, session: newMemSession(1, nil, nil)}
		file := node{m, 10}
		heldAfter := func(d time.Duration) bool {
			time.Sleep(d)
			synctest.Wait()
			return m.openNodes.find(file.id) != nil
		}
		m.retries.begin(anyThread, node{m, 11})
		time.Sleep(anyRetryWithin - time.Millisecond)
		file.hold(t.Context())
		m.retries.found(anyThread, file, true)
		if !heldAfter(anyRetryWithin / 2) {
			t.Fatal("the file is released just after its lookup")
		}
		unpin := file.pin()
		if !heldAfter(anyRetryWithin) {
			t.Fatal("the file is released during the request")
		}
		unpin()
		if heldAfter(0) {
			t.Error("the file stays held")
		}
	})
}

// A call from a pod that a moved directory has sent back may wait long for that directory's lock.
func TestLateSecondTryPassesAMovedDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &view{Mounted: &Mounted{}, session: newMemSession(1, nil, nil)}
		_, m.nodes = newTable(t)
		dir := node{m, 10}
		dir.noteMove()
		m.retries.begin(anyThread, dir)
		if time.Sleep(retryWithin - time.Millisecond); !dir.retried(anyThread) || !dir.inRetry() {
			t.Error("the second try would be sent back too")
		}
		if m.retries.of(anyThread) != nil {
			t.Error("all lookups of pods still count as second tries")
		}
		if time.Sleep(time.Second); dir.inRetry() {
			t.Error("the retry does not end")
		}
	})
}

func TestSurelyMayOpen(t *testing.T) {
	const file, rdwr = syscall.S_IFREG, syscall.O_RDWR
	for _, c := range []struct {
		uid, gid, mode, flags uint32
		ownerOnly, want       bool
	}{
		{1, 9, file | 0o600, rdwr, true, true},
		{1, 2, file | 0o466, rdwr, false, false},
		{1, 2, file | 0o400, syscall.O_RDONLY, false, true},
		{1, 2, file | 0o400, syscall.O_RDONLY | syscall.O_TRUNC, false, false},
		{1, 2, file | 0o200, syscall.O_WRONLY, false, true},
		{9, 2, file | 0o660, rdwr, false, true},
		{9, 2, file | 0o666, rdwr, true, false},
		{9, 9, file | 0o666, rdwr, false, true},
		{9, 9, file | 0o660, rdwr, false, false},
		{9, 9, file | 0o606, rdwr, false, false}, // it may be in the group
		{0, 0, file | 0o600, rdwr, false, false}, // it may lack the capability
		{1, 2, syscall.S_IFLNK | 0o777, rdwr, false, false},
	} {
		caller, attr := gofuse.Caller{Owner: gofuse.Owner{Uid: c.uid, Gid: c.gid}}, gofuse.Attr{Mode: c.mode, Owner: gofuse.Owner{Uid: 1, Gid: 2}}
		if surelyMayOpen(caller, c.flags, attr, c.ownerOnly) != c.want {
			t.Errorf("not so: %+v", c)
		}
	}
}
