package fetch

import "testing"

func TestContentRange(t *testing.T) {
	for value, want := range map[string]Range{
		"bytes 0-9/100": {0, 9, 100}, "bytes */100": {-1, -1, 100}, "Bytes 5-5/6": {5, 5, 6}, "bytes */0": {-1, -1, 0},
	} {
		if got, ok := ParseRange(value); !ok || got != want {
			t.Errorf("%q: %+v, %v", value, got, ok)
		}
	}
	for _, value := range []string{
		"", "bytes", "bytes 0-9", "bytes 0-9/*", "bytes 9-0/100", "bytes 0-100/100", "bytes -1-9/100", "bytes +0-9/100", "bytes 0-/100",
		"bytes -9/100", "items 0-9/100", "bytes 0-9/100,200-300/400", "bytes 0-9/99999999999999999999", "bytes=0-9/100", "bytes 0 - 9/100",
	} {
		if got, ok := ParseRange(value); ok {
			t.Errorf("%q is accepted as %+v", value, got)
		}
	}
}
