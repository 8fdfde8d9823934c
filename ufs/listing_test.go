package ufs

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// Names come in a bucket's order. A cursor that has gone through a token admits exactly those that are still to come.
func TestCursorResumesAnywhere(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		keys := map[string]string{}
		for range 30 {
			name := ""
			for range 1 + random.IntN(4) {
				name += []string{"a", "-", "é", "0"}[random.IntN(4)]
			}
			keys[name] = name + []string{"", "/", "_$folder$"}[random.IntN(3)]
		}
		names := slices.SortedFunc(maps.Keys(keys), func(a, b string) int { return strings.Compare(keys[a], keys[b]) })
		var c Cursor
		for i, name := range names {
			if name < c.Highest() && !slices.Contains(c.Late(), name) {
				t.Fatalf("%q is not among the late names of %q", name, c.Highest())
			}
			if !c.Admit(name) {
				t.Fatalf("%q is refused after %q", name, names[:i])
			}
			var err error
			if c, err = ParseToken(c.Token()); err != nil || slices.ContainsFunc(names[:i+1], c.Admit) {
				t.Fatalf("one of %q is admitted twice, %v", names[:i+1], err)
			}
		}
	}
}

func TestInvalidTokens(t *testing.T) {
	for _, token := range []string{"\x80", "\x02\x01", "\x01\x09abc", "\x02\x02\x01abc", "\xff\xff\xff\xff\x7f"} {
		if _, err := ParseToken([]byte(token)); err != ErrToken {
			t.Errorf("%q: %v", token, err)
		}
	}
}
