package queue

import (
	"slices"
	"testing"
	"time"
)

func TestWhatEarnsATree(t *testing.T) {
	for what, test := range map[string]struct {
		made          string
		pause         time.Duration
		changes, want []string
	}{
		"a row":             {changes: []string{"/a", "/a", "/a"}, want: []string{"", "", "/a"}},
		"a row in siblings": {changes: []string{"/a/b", "/a/c", "/a/b/d"}, want: []string{"", "", "/a"}},
		"single changes":    {pause: 2 * rowPause, changes: []string{"/a", "/a", "/a"}, want: []string{"", "", ""}},
		"a new directory":   {made: "/a", changes: []string{"/a", "/a/b"}, want: []string{"", "/a"}},
		"no longer new":     {made: "/a", pause: newFor, changes: []string{"/a", "/a"}, want: []string{"", ""}},
	} {
		var e earner
		now := time.Now()
		e.noteMade(test.made, now)
		var got []string
		for _, dir := range test.changes {
			now = now.Add(test.pause)
			got = append(got, e.noteChange(dir, now))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: asks for %q, want %q", what, got, test.want)
		}
	}
}

// Where the masters grant nothing, a long row asks for little, though each of its directories is new to them.
func TestRefusalsCostLittle(t *testing.T) {
	var e earner
	now, asked := time.Now(), 0
	for i := range 1000 {
		if tree := e.noteChange("/"+string(rune('a'+i/4)), now); tree != "" {
			asked++
			e.noteAnswer(tree, false, now)
		}
	}
	if asked == 0 || asked > 15 {
		t.Errorf("%d requests", asked)
	}
}
