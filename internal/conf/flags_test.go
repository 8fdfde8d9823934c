package conf

import (
	"maps"
	"testing"
)

func TestFormatJavaOpts(t *testing.T) {
	want := map[string]string{"a": "1", "b.c": `it's "two" words`, "d": `"`, "e": `''`, "f": `C:\x=y`}
	text := FormatJavaOpts(want)
	got := map[string]string{}
	for _, p := range SplitJavaOpts("-Xmx1g " + text) {
		got[p.Key] = p.Value
	}
	if !maps.Equal(got, want) {
		t.Errorf("%s is read as %v", text, got)
	}
}
