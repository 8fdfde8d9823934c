package object

import (
	"testing"

	"goosefs/ufs"
)

func TestVersion(t *testing.T) {
	for _, p := range []pin{{size: 7, etag: "abc-2"}, {size: 7, etag: "abc", id: "v:1"}, {size: 0, modified: 1_700_000_000}} {
		if got, ok := parsePin(p.version()); !ok || got != p {
			t.Errorf("%q: %+v, want %+v", p.version(), got, p)
		}
	}
	for _, v := range []ufs.Version{"", "e", "e7", "e7:", "e-7:x", "ex:y", "x7:y", "v7:id", "t7:soon"} {
		if p, ok := parsePin(v); ok {
			t.Errorf("%q is %+v", v, p)
		}
	}
}
