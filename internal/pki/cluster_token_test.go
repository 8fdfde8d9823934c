package pki

import (
	"strings"
	"testing"
)

func TestReadToken(t *testing.T) {
	text := NewClusterToken()
	clean, err := ReadToken([]byte(text))
	if err != nil || !clean.IsCluster() || strings.Contains(clean.Reveal(), text) {
		t.Fatalf("%v, %v", clean, err)
	}
	for file, want := range map[string]string{
		text + "\n": "", "\ufeff" + text + "\r\n": "", "  " + text + "\n\n": "",
		"": "too short", text[:31]: "too short", "\xff\xfea\x00": "UTF-16", text + "\n" + text: "one word",
		"goosefs1/hash/worker//1/2/" + text[:20]: "incomplete", clean.Reveal(): "incomplete",
	} {
		got, err := ReadToken([]byte(file))
		if want == "" && (err != nil || got != clean) || want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), text[:20])) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}
