package fuse

import (
	"os"
	"syscall"
	"testing"
	"time"

	"goosefs/test/wait"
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

// A short read is answered when the kernel has confirmed the length. That may take longer than other hosts wait for this one.
func TestShortenOutlastsASlowStat(t *testing.T) {
	t.Parallel()
	tree := newMemTree()
	tree.put("/d/f", []byte("content"))
	dir, m := mounted(t, tree, Options{Raw: []string{"attr_timeout=0,entry_timeout=0"}})
	f, err := os.Open(dir + "/d/f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	n := node{m, info.Sys().(*syscall.Stat_t).Ino}
	m.pushes.noteCut(n.id)
	release := tree.hold("stat /d")
	doubted := make(chan bool, 1)
	go func() { doubted <- n.shorten() }()
	time.Sleep(settleWait + settleWait/4)
	if len(doubted) > 0 {
		t.Error("it has not waited for the stat")
	}
	release()
	if !<-doubted {
		t.Error("the length of a file that was cut is not in doubt")
	}
}
