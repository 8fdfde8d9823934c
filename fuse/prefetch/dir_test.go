package prefetch

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestWalk(t *testing.T) {
	for _, c := range []struct {
		name   string
		count  int
		places []int
		want   string
	}{
		{"too few to tell", 100, []int{0, 1}, ""},
		{"in order", 100, []int{0, 1, 2, 3, 4}, "3-9 9-11 11-13"},
		{"from the middle to the end", 56, []int{50, 51, 52, 53, 54, 55}, "53-56"},
		{"each twice", 100, []int{0, 0, 1, 1, 2, 2}, "3-9"},
		{"here and there", 100, []int{5, 7, 9, 3, 2, 1}, ""},
		{"once more", 100, []int{0, 1, 2, 0, 1, 2}, "3-9 3-9"},
	} {
		var w Walk
		var got []string
		for _, at := range c.places {
			if first, end := w.Listed(at, c.count); first < end {
				got = append(got, fmt.Sprint(first, "-", end))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWalkIsBounded(t *testing.T) {
	var w Walk
	r, at, ahead := rand.New(rand.NewPCG(5, 0)), 0, 0
	for listed := 1; listed < 10_000; listed++ {
		if at++; r.IntN(2+listed/200) == 0 {
			at = r.IntN(1000)
		}
		first, end := w.Listed(at, 1000)
		if ahead += end - first; ahead > 2*listed || end > at+1+walkMost {
			t.Fatalf("after %d listings %d were listed ahead, at %d up to %d", listed, ahead, at, end)
		}
	}
}
