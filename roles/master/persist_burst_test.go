package master

import (
	"testing"
	"time"
)

func TestFirstFileOfABurstIsDue(t *testing.T) {
	for what, c := range map[string]struct {
		files     int
		gap, want time.Duration
		full      bool
	}{
		"a short burst":     {files: 10, gap: burstGap, want: 10 * burstGap},
		"one without end":   {files: 1000, gap: burstGap, want: burstMost},
		"files with pauses": {files: 10, gap: 2 * burstGap},
		"full masters":      {files: 10, gap: burstGap, full: true},
	} {
		first := burst{}.with(time.Now(), false)
		for i, b := 0, first; i < c.files; i++ {
			b = b.with(b.last.Add(c.gap), c.full)
		}
		if got := first.due.Sub(first.first); got != c.want+contentWait {
			t.Errorf("%s: after %v, want %v", what, got, c.want+contentWait)
		}
	}
}
