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
	if x.await(waiting, false); waiting.Err() == nil {
		t.Error("it has not waited")
	}
	time.AfterFunc(blockedAfter, func() { close(free) })
	if x.await(t.Context(), false); len(told) != 2 {
		t.Errorf("%d of 2 names are told", len(told))
	}
	if x.running.Wait(); len(x.dirs) > 0 {
		t.Error("work is left")
	}
}
