package master

import (
	"fmt"
	"testing"
)

// Who listens hears everything from then on, until it leaves, is too slow, or leadership ends.
func TestInvalidationStreams(t *testing.T) {
	h := newInvalidations()
	h.publish([]string{"/before"})
	a, b, slow := h.subscribe(""), h.subscribe(""), h.subscribe("")
	h.publish([]string{"/x", "/"})
	h.publish(nil)
	h.unsubscribe(b)
	h.unsubscribe(b)
	for i := range subscriberQueue {
		<-a.paths
		h.publish([]string{fmt.Sprint(i)})
	}
	if got := <-a.paths; fmt.Sprint(got) != fmt.Sprintf("[%d]", subscriberQueue-1) {
		t.Errorf("hears %v last", got)
	}
	if got, ok := <-b.paths; !ok || fmt.Sprint(got) != "[/x /]" {
		t.Errorf("heard %v before it left", got)
	}
	if _, ok := <-b.paths; ok {
		t.Error("hears more after it left")
	}
	n := 0
	for range slow.paths { // ends: it was dropped
		n++
	}
	if n != subscriberQueue {
		t.Errorf("the slow one heard %d", n)
	}
	h.reset()
	if _, ok := <-a.paths; ok || len(h.mu.subscribers) != 0 {
		t.Error("somebody listens after the end")
	}
}
