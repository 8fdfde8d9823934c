package core

import (
	"fmt"
	"testing"
)

// Who listens hears everything from then on, until it leaves, is too slow, or leadership ends.
func TestInvalidationStreams(t *testing.T) {
	h := newInvalidations()
	h.Publish([]string{"/before"})
	a, b, slow := h.Subscribe(""), h.Subscribe(""), h.Subscribe("")
	h.Publish([]string{"/x", "/"})
	h.Publish(nil)
	h.Unsubscribe(b)
	h.Unsubscribe(b)
	for i := range subscriberQueue {
		<-a.Paths
		h.Publish([]string{fmt.Sprint(i)})
	}
	if got := <-a.Paths; fmt.Sprint(got) != fmt.Sprintf("[%d]", subscriberQueue-1) {
		t.Errorf("hears %v last", got)
	}
	if got, ok := <-b.Paths; !ok || fmt.Sprint(got) != "[/x /]" {
		t.Errorf("heard %v before it left", got)
	}
	if _, ok := <-b.Paths; ok {
		t.Error("hears more after it left")
	}
	n := 0
	for range slow.Paths { // ends: it was dropped
		n++
	}
	if n != subscriberQueue {
		t.Errorf("the slow one heard %d", n)
	}
	h.reset()
	if _, ok := <-a.Paths; ok || len(h.mu.subscribers) != 0 {
		t.Error("somebody listens after the end")
	}
}
