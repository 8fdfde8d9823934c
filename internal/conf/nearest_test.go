package conf

import "testing"

func TestNearest(t *testing.T) {
	names := []string{"ls", "load", "loadMetadata", "masterInfo", "mkdir", "mount", "mv"}
	for word, want := range map[string]string{
		"sl": "ls", "laod": "load", "masterinfo": "masterInfo", "MKDIR": "mkdir", "moutn": "mount", "loadmetdata": "loadMetadata",
		"xyzzy": "", "": "", "q": "",
	} {
		if got := Nearest(word, names); got != want {
			t.Errorf("nearest to %q: %q, want %q", word, got, want)
		}
	}
}
