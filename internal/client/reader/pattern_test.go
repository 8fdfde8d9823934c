package reader

import "testing"

func TestHabits(t *testing.T) {
	const size = 3 << 20
	var h habits
	want := func(dir string, parts bool) {
		t.Helper()
		if h.of(dir, size).parts != parts {
			t.Errorf("%s: want parts to be %t", dir, parts)
		}
	}
	want("/table/day=1", false)
	h.note("/table/day=1", size, 0, 0)
	h.note("/table/day=1", header, 1, 0)
	want("/table/day=1", false)

	h.note("/table/day=1", size, 64<<10, 0)
	want("/table/day=1", true)
	want("/table/day=2", true)
	if h.of("/table/day=1", header).parts {
		t.Error("a small file is taken in parts")
	}

	for range 10 {
		h.note("/table/day=2", size, 64<<10, 0)
		h.note("/images/cats", size, size, 0)
	}
	want("/images/dogs", false)
	want("/table/day=3", true)

	for range habitSure {
		h.note("/table/day=2", size, size/2, 0)
	}
	want("/table/day=2", false)
}

// Programs that only open files, or read their headers, waste no more than was streamed before.
func TestOpensSpendWhatStreamsEarned(t *testing.T) {
	const shard = 64 << 20
	var h habits
	spendAll := func(dir string) (bytes int64) {
		for range 100 {
			bytes += h.spend(dir)
		}
		return bytes
	}
	h.note("/a/b", shard, shard, shard)
	h.note("/a/b", shard, shard, shard)
	if elsewhere, here := spendAll("/a")+spendAll("/a/c"), spendAll("/a/b"); elsewhere != 0 || here != 2*shard {
		t.Errorf("%d bytes in other directories, %d in this one", elsewhere, here)
	}
	h.note("/a/b", shard, shard, shard)
	if h.note("/a/b", shard, 4096, 4096); spendAll("/a/b") != 0 {
		t.Error("a reader of headers does not end the series")
	}
}
