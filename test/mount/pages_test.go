package mount

import (
	"bytes"
	"context"
	"io"
	"os"
	"runtime"
	"sync"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

// An append costs its own size. The kernel keeps the other pages of the file, so the next reader does not fetch it again.
func TestAppendKeepsPages(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	name, want := h.dirs[0]+"/log", randomBytes(1, 4<<20+100)
	check(t, os.WriteFile(name, want, 0o644))
	for round := range 3 {
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("round %d: the file has %s; %v", round, difference(got, want), err)
		}
		f := openAs(t, name, os.O_WRONLY|os.O_APPEND)
		_, err := f.WriteString("one more line\n")
		check(t, err, f.Close())
		want = append(want, "one more line\n"...)
		before := h.mounts[0].Stats().Bytes
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("round %d: after the append the file has %s; %v", round, difference(got, want), err)
		}
		if again := h.mounts[0].Stats().Bytes - before; again > 1<<20 {
			t.Errorf("round %d: %d bytes were read again", round, again)
		}
	}
}

// Large files keep their pages, although a worker on this host is going to hold them: it may evict them before the next pass.
func TestFirstPassKeepsPages(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 256 << 20})
	data := randomBytes(2, 32<<20)
	write(t, c, "0", data)
	write(t, c, "1", data)
	dir, m := showAs(t, c.ClientOn(0, func(*client.Config) {}), fuse.Options{})
	runtime.LockOSThread() // like a loader that reads one shard after the other
	defer runtime.UnlockOSThread()
	got := make([]byte, len(data))
	for _, file := range []string{"/0", "/1"} {
		f := open(t, dir+file)
		if _, err := io.ReadFull(f, got); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s has %s; %v", file, difference(got, data), err)
		}
		before := m.Stats().Bytes
		_, err := f.ReadAt(got, 0)
		check(t, err)
		if again := m.Stats().Bytes - before; again >= int64(len(data)/4) { // the kernel may reclaim some
			t.Errorf("%d bytes of %s were read again", again, file)
		}
	}
}

// A write that bypasses the kernel's pages reaches those who read from them, also if they read at that very moment.
func TestDirectWritesReachReaders(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	const size = 4096
	for name, flags := range map[string]int{"direct": unix.O_DIRECT, "no longer appending": os.O_APPEND} {
		t.Run(name, func(t *testing.T) {
			write(t, h.Cluster, name, make([]byte, 2*size))
			reader, writer := open(t, h.dirs[0]+"/"+name), openAs(t, h.dirs[0]+"/"+name, os.O_WRONLY|flags)
			_, err := unix.FcntlInt(writer.Fd(), unix.F_SETFL, flags&^os.O_APPEND)
			check(t, err)
			var other sync.WaitGroup
			defer other.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			other.Go(func() {
				for buf := make([]byte, size); ctx.Err() == nil; {
					_, _ = reader.ReadAt(buf, 0) // it only fills the page
				}
			})
			got := make([]byte, size)
			for round := range 300 {
				want := bytes.Repeat([]byte{byte(round + 1)}, size)
				_, err := unix.Pwrite(int(writer.Fd()), want, 0)
				check(t, err)
				if _, err := reader.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("after write %d a reader gets %s; %v", round, difference(got, want), err)
				}
			}
		})
	}
}

// A stream leaves no page with the kernel. Once another program has read the file, its writes replace what that has got.
func TestStreamBypassesPages(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	name, data := h.dirs[0]+"/stream", randomBytes(1, 1<<20)
	writer := openAs(t, name, os.O_WRONLY|os.O_CREATE)
	_, err := writer.Write(data)
	check(t, err)
	before := h.mounts[0].Stats().Bytes
	for round := range 3 {
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("round %d: the file has %s; %v", round, difference(got, data), err)
		}
		data[round*5000]++
		_, err = writer.WriteAt(data[round*5000:][:1], int64(round*5000))
		check(t, err)
	}
	if read := h.mounts[0].Stats().Bytes - before; read < int64(len(data)) {
		t.Errorf("the kernel has asked for only %d bytes, so it kept the written ones", read)
	}
}
