package prefetch

import "testing"

func TestHabits(t *testing.T) {
	const size = 3 << 20
	var h Habits
	want := func(dir string, parts bool) {
		t.Helper()
		if h.TakesParts(dir, size) != parts {
			t.Errorf("%s: want parts to be %t", dir, parts)
		}
	}
	want("/table/day=1", false)
	h.Note("/table/day=1", size, 0)
	h.Note("/table/day=1", PartLeast, 1)
	want("/table/day=1", false)

	h.Note("/table/day=1", size, 64<<10)
	want("/table/day=1", true)
	want("/table/day=2", true)
	if h.TakesParts("/table/day=1", PartLeast) {
		t.Error("a small file is taken in parts")
	}

	for range 10 {
		h.Note("/table/day=2", size, 64<<10)
		h.Note("/images/cats", size, size)
	}
	want("/images/dogs", false)
	want("/table/day=3", true)

	for range habitSure {
		h.Note("/table/day=2", size, size/2)
	}
	want("/table/day=2", false)
}
