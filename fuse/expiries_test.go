package fuse

import (
	"context"
	"testing"
	"time"
)

// A directory that waits holds up no other, and none of its names is left out.
func TestExpiries(t *testing.T) {
	free, told := make(chan struct{}), make(chan string, 3)
	x := newExpiries(func(dir uint64, name string) {
		if dir == 1 {
			<-free
		}
		told <- name
	})
	x.add(1, "a")
	x.add(2, "b")
	x.add(1, "c")
	if name := <-told; name != "b" {
		t.Fatalf("%s came first", name)
	}
	waiting, stop := context.WithTimeout(t.Context(), 4*blockedAfter)
	defer stop()
	if x.await(waiting, nil); waiting.Err() == nil {
		t.Error("it has not waited")
	}
	time.AfterFunc(blockedAfter, func() { close(free) })
	if x.await(t.Context(), nil); len(told) != 2 {
		t.Errorf("%d of 2 names are told", len(told))
	}
	if x.running.Wait(); len(x.dirs) > 0 {
		t.Error("work is left")
	}
}

func TestOtherHostsWaitForAListing(t *testing.T) {
	m := &view{handles: &handles{}, changes: &changes{}}
	m.handles.addDir(&dirHandle{n: node{m, 7}})
	if m.skipsLocked(7) || !m.skipsLocked(8) {
		t.Error("they do not wait for a directory that is open, or wait for another one")
	}
	m.changes.underWay.Add(1)
	if !m.skipsLocked(7) {
		t.Error("they wait for a change that may wait for them")
	}
}
