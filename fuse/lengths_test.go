package fuse

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"goosefs/test/rolestest"
	"goosefs/test/wait"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// A late stat may clear pages of a file that was cut and has grown again. They are read once more, with no further change.
func TestPagesOfACutFileAreDroppedAgain(t *testing.T) {
	tree := newMemTree()
	tree.put("/f", []byte("content"))
	dir, m := mounted(t, tree, Options{})
	f, err := os.Open(dir + "/f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	reads := func() int {
		if _, err := f.ReadAt(make([]byte, 1), 0); err != nil {
			t.Fatal(err)
		}
		return tree.count("read")
	}
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	n := node{m, info.Sys().(*syscall.Stat_t).Ino}
	o := m.openNodes.find(n.id)
	if n.dropPagesLater(o); o.dropDue.Load() {
		t.Error("a file that was never cut is to lose its pages")
	}
	m.pushes.noteCut(n.id)
	for range 2 {
		before := reads()
		n.dropPagesLater(o)
		wait.Until(t, "the page is read again", func() bool { return reads() > before })
	}
}

// openUncached opens /d/f in a mount whose kernel asks for each name and attribute again.
func openUncached(t *testing.T) (*memTree, node) {
	t.Helper()
	tree := newMemTree()
	tree.put("/d/f", []byte("content"))
	dir, m := mounted(t, tree, Options{Raw: []string{"attr_timeout=0,entry_timeout=0"}})
	f, err := os.Open(dir + "/d/f")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return tree, node{m, info.Sys().(*syscall.Stat_t).Ino}
}

// A short read is answered when the kernel has confirmed the length. That may take longer than other hosts wait for this one.
func TestShortenOutlastsASlowStat(t *testing.T) {
	t.Parallel()
	tree, n := openUncached(t)
	n.m.pushes.noteCut(n.id)
	release := tree.hold("stat /d")
	for range 2 { // a wait that runs out fails, and leaves the doubt
		if _, err := n.opened().shorten(blockedAfter); !errors.Is(err, syscall.EIO) {
			t.Errorf("without the kernel's answer: %v", err)
		}
	}
	doubted := make(chan bool, 1)
	go func() {
		was, err := n.opened().shorten(shortenWait)
		doubted <- was && err == nil
	}()
	time.Sleep(settleWait + settleWait/4)
	if len(doubted) > 0 {
		t.Error("it has not waited for the stat")
	}
	release()
	if !<-doubted {
		t.Error("the length of a file that was cut is not in doubt")
	}
}

// An append that is going to make the kernel's length too large may take any time to end. Until then readahead that reaches the end
// fails, and the kernel takes no length from a stat.
func TestPendingAppendHoldsShortReads(t *testing.T) {
	tree := newMemTree()
	tree.put("/f", []byte("content"))
	dir, m := mounted(t, tree, Options{Passthrough: -1})
	f, err := os.Open(dir + "/f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	kernelLength := func(flags int) (int64, uint64) {
		var st unix.Statx_t
		if err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|flags, unix.STATX_SIZE|unix.STATX_INO, &st); err != nil {
			t.Fatal(err)
		}
		return int64(st.Size), st.Ino
	}
	_, id := kernelLength(0)
	n, readahead := node{m, id}, 2*os.Getpagesize()
	const stale, stretched = 100, 110
	m.notifier.lengthen(id, stale)
	m.openNodes.find(id).stretches.pending.Store(&stretch{from: stale, to: stretched})
	read := &gofuse.ReadIn{InHeader: gofuse.InHeader{NodeId: id}, Size: uint32(readahead)}
	for range 2 {
		if _, got := (&fileSystem{m: m}).Read(nil, read, make([]byte, readahead)); got != gofuse.EIO {
			t.Errorf("a short read during the append: %v", got)
		}
	}
	if got, _ := kernelLength(unix.AT_STATX_FORCE_SYNC); got != 7 {
		t.Errorf("stat says %d", got)
	}
	if got, _ := kernelLength(unix.AT_STATX_DONT_SYNC); got != stale {
		t.Errorf("the kernel has taken the length %d during the append", got)
	}
	m.notifier.lengthen(id, stretched) // as the end of the append does
	wait.Until(t, "the end is confirmed", func() bool { confirmed, _ := n.opened().confirmEnd(0, readahead); return confirmed })
	if got, _ := kernelLength(unix.AT_STATX_DONT_SYNC); got != 7 {
		t.Errorf("the end is confirmed at the length %d", got)
	}
}

// The thread of an append that has ended may be blocked in another call. A read that took that append for held up would let the kernel
// take a smaller length, and nobody would ever see the append end.
func TestEndedAppendIsNotHeldUp(t *testing.T) {
	t.Parallel()
	tree, n := openUncached(t)
	o := n.opened()
	for to, wantEnded := range map[int64]bool{n.length(): true, n.length() + 1: false} {
		p := &stretch{to: to}
		o.stretches.pending.Store(p)
		release, asked := tree.hold("stat /d"), 0 // as on a busy host, the kernel's length is seen late
		ended, stuck := o.awaitStretch(p, shortenWait, func() bool {
			if asked++; asked == 3 {
				release()
			}
			return true
		})
		if asked < 3 {
			release()
		}
		if ended != wantEnded || stuck == wantEnded {
			t.Errorf("an append up to %d of %d bytes: ended %v, stuck %v", to, n.length(), ended, stuck)
		}
	}
}

// A drop of pages waits for the reads that hold some. Such a read must see the end of an append all the same.
func TestShortReadDuringADropOfPages(t *testing.T) {
	t.Parallel()
	_, n := openUncached(t)
	o := n.opened()
	const stretched = 110
	n.m.notifier.lengthen(n.id, stretched)
	o.stretches.pending.Store(&stretch{from: 100, to: stretched})
	o.following.Lock() // as [node.showOpen] does
	defer o.following.Unlock()
	if _, err := n.opened().confirmEnd(0, os.Getpagesize()); err != nil || o.stretches.pending.Load() != nil {
		t.Errorf("the append is not seen to have ended: %v", err)
	}
}

// Another host's bytes arrive while an append is on its way, so it lands behind the end that the kernel knows. A later stat cannot be relied
// on to correct that length: the kernel drops attributes that cross a notification.
func TestAppendBehindUnknownBytes(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, m := mounted(t, FromClient(c.Client()), Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	log, err := os.OpenFile(dir+"/log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	const unknown, record = "of another host\n", "of this host\n"
	for _, n := range m.openDrafts() {
		if _, err := n.draft().Append([]byte(unknown), 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := log.WriteString(record); err != nil {
		t.Fatal(err)
	}
	var kernel unix.Statx_t
	err = unix.Statx(int(log.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE, &kernel)
	if want := uint64(len(unknown + record)); err != nil || kernel.Size != want {
		t.Errorf("the kernel's length is %d, want %d; %v", kernel.Size, want, err)
	}
	wantContent(t, dir+"/log", unknown+record)
}
