package mount

import (
	"strings"
	"testing"

	"goosefs/internal/client"
)

func TestUnstoredWarningNamesEachKind(t *testing.T) {
	if got := describeUnstored(client.Unstored{}); got != "" {
		t.Errorf("a complete source gets the warning %q", got)
	}
	got := describeUnstored(client.Unstored{Specials: 1, CacheOnly: client.FileTotal{Files: 2, Example: "/scratch"}})
	for _, want := range []string{`2 files with the write type MUST_CACHE, such as "/scratch"`, "1 pipe(s)"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
