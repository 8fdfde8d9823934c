package ufs

import (
	"strings"
	"testing"
)

func TestElement(t *testing.T) {
	for raw, want := range map[string]string{
		"plain": "plain", "测试\ufffd": "测试\ufffd", "%E9": "%E9", "%{name}": "%{name}", "%{2F}": "%{2F}", "%{C3A9}": "%{C3A9}", "%{e9}": "%{e9}",
		"caf\xe9.txt": "caf%{E9}.txt", "\xb2\xe2\xca\xd4.txt": "%{B2E2CAD4}.txt", "\xe9é\xe9": "%{E9}é%{E9}",
		"%{E9}": "", "%{E9}\xff": "", "\xff\n": "", "..": "", strings.Repeat("\xff", 127): "", strings.Repeat("x", 256): "",
	} {
		if got, why := EscapeElement(raw); got != want || (why == "") != (want != "") {
			t.Errorf("%q: %q, %q; want %q", raw, got, why, want)
		}
	}
}

// A name that is shown leads back to its file, and no other name does.
func FuzzNames(f *testing.F) {
	for _, s := range []string{"caf\xe9", "%{E9}", "%{E9}%{E9}", "%{C3}\xa9", "a/%{FF}/b", "%{2E2E}"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if shown, why := EscapeElement(s); why == "" && (Unescape(shown) != s || !ValidElement(shown)) {
			t.Errorf("%q is shown as %q", s, shown)
		}
		if name, err := CleanName(s); err == nil && EscapeText(Unescape(name)) != name {
			t.Errorf("%q leads to %q", name, Unescape(name))
		}
	})
}
