package metasync

import (
	"fmt"
	"math"
	"testing"

	"goosefs/ufs"
)

// The directory "a" has come last, and is sorted first. A reader who is past the older half has yet to get it.
func TestNewerHalfKeepsLateNames(t *testing.T) {
	list := &nameList{}
	for _, page := range [][]ufs.Info{{{Name: "0"}, {Name: "a-1"}, {Name: "a-2"}, {Name: "a-3"}, {Name: "a-4"}}, {{Name: "a", Dir: true}}} {
		if _, err := list.add(page); err != nil {
			t.Fatal(err)
		}
	}
	half := list.newerHalf()
	var cursor ufs.Cursor
	cursor.Admit("a-3")
	if names, _ := half.next(&cursor, math.MaxInt); fmt.Sprint(names) != "[{a true false} {a-4 false false}]" {
		t.Error(names)
	}
	if half.has("0") || !half.has("a-1") || half.size() >= list.size() {
		t.Errorf("it begins after %q, and has %d of %d bytes", half.after, half.size(), list.size())
	}
	if names, _ := list.next(&ufs.Cursor{}, math.MaxInt); len(names) != 6 {
		t.Errorf("a reader of the old list gets %v", names)
	}
}
