package worker

import (
	"fmt"
	"testing"
	"time"
)

func TestHotFiles(t *testing.T) {
	h, now := new(hotFiles), time.Unix(1000, 0)
	want := func(wanted string) {
		t.Helper()
		got := ""
		for _, f := range h.hottest(now) {
			got += fmt.Sprintf("%d:%d ", f.GetFileId(), f.GetBytes())
		}
		if got != wanted {
			t.Errorf("the hottest are %q, want %q", got, wanted)
		}
	}
	want("")
	h.add(1, 100, now)
	h.add(2, 300, now)
	h.add(1, 100, now)
	h.add(3, 0, now)
	want("2:300 1:200 ")
	now = now.Add(90 * time.Second)
	h.add(1, 100, now)
	want("1:200 2:150 ")
	now = now.Add(24 * time.Hour)
	want("")
	for i := range int64(5000) {
		h.add(i+10, i+1, now)
	}
	if n := len(h.mu.bytes); n > hotKept || len(h.hottest(now)) != hotTold || h.hottest(now)[0].GetFileId() != 5009 {
		t.Errorf("%d files are kept, the hottest is %v", n, h.hottest(now)[0])
	}
}
