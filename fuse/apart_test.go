package fuse

import (
	"io"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func pipe(t *testing.T) (r, w *os.File) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	return r, w
}

// Calls that wait hold up no other one, and keep no file of the process open but the one that they are given.
func TestThreadsHaveOnlyTheirDescriptor(t *testing.T) {
	otherEnd, other := pipe(t)
	passedEnd, passed := pipe(t)
	threads := newApartThreads(int(passed.Fd()))
	const calls = 8
	var running, callers sync.WaitGroup
	running.Add(calls)
	release := make(chan struct{})
	for range calls {
		callers.Go(func() {
			threads.Do(func(fd int) {
				runtime.GC() // the runtime uses its poller from this thread
				time.Sleep(time.Millisecond)
				_, _ = unix.Write(fd, []byte("x"))
				running.Done()
				<-release
			})
		})
	}
	running.Wait()
	var number uintptr
	if raw, err := other.SyscallConn(); err != nil || raw.Control(func(fd uintptr) { number = fd }) != nil {
		t.Fatal(err)
	}
	threads.Do(func(fd int) {
		var want, got unix.Stat_t
		if unix.Fstat(int(number), &got) == nil && (unix.Fstat(fd, &want) != nil || got.Ino != want.Ino) {
			t.Error("the thread has another descriptor of the process")
		}
	})
	other.Close()
	if _, err := io.ReadAll(otherEnd); err != nil {
		t.Error(err)
	}
	close(release)
	callers.Wait()
	threads.Close()
	passed.Close()
	if got, err := io.ReadAll(passedEnd); err != nil || len(got) != calls { // which ends when all threads have
		t.Errorf("the calls wrote %q: %v", got, err)
	}
}
