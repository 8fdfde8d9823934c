package paths

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSharesParse(t *testing.T) {
	got, err := ParseShares("# teams\nteam max=5%\n\n /my data/day=1/  min=20%\tpriority=3 ; /team/ max=50%;/plain")
	want := []Share{{"/my data/day=1", 20, 100, 3}, {"/plain", 0, 100, 0}, {"/team", 0, 50, 0}}
	if got = MergeShares(got...); err != nil || !slices.Equal(got, want) || !got[1].Plain() || got[2].Plain() {
		t.Errorf("%v, %v", got, err)
	}
	for _, s := range want {
		if again, err := ParseShareTerms(s.Path, s.Terms()); again != s || err != nil {
			t.Errorf("%v became %v, %v", s, again, err)
		}
	}
	for text, want := range map[string]string{
		"max=5%": "no path", "/a max=5": `"max=5"`, "/a max=101%": "max=101%", "/a min=-1%": "min=-1%", "/a priority=1%": "priority=1%",
		"/a size=1GB": "size=1GB", "/a min=9% max=8%": "above",
	} {
		if _, err := ParseShares(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestCheck(t *testing.T) {
	var many []Share
	for i := range most + 1 {
		many = append(many, Share{Path: fmt.Sprint("/", i), Min: 1})
	}
	if CheckShares(many[1:]) != nil || CheckShares(many) == nil || CheckShares([]Share{{Min: 60}, {Min: 41}}) == nil {
		t.Error("too many shares, or too much is guaranteed")
	}
}

func TestOf(t *testing.T) {
	paths := []string{"/a", "/a/b", "/c"}
	for file, want := range map[string]string{"/a": "/a", "/a/bc": "/a", "/a/b/c": "/a/b", "/ab": ""} {
		if got := ShareOf(paths, file); got != want {
			t.Errorf("%s is in %q", file, got)
		}
	}
	if got := ShareOf([]string{"/"}, "/x"); got != "/" {
		t.Errorf("/x is in %q", got)
	}
}
