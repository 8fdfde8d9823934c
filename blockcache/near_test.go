package blockcache

import (
	"fmt"
	"testing"

	"goosefs/test/wait"
)

// putNear offers a range of the original as a near copy.
func putNear(t testing.TB, f *File, off, n int64) bool {
	t.Helper()
	n = min(n, f.entry.info.Length-off)
	kept, err := f.PutNear(off, original(f.entry.info, off, n))
	if err != nil {
		t.Fatal(err)
	}
	return kept
}

// Whatever is used more, near copies give way to what only this worker has, and never the other way round.
func TestNearCopiesGiveWay(t *testing.T) {
	for _, policy := range []string{LRU, TINYLFU, NONE} {
		t.Run(policy, func(t *testing.T) {
			o := one(t.TempDir(), 20*mib)
			o.Policy = policy
			c := mustOpen(t, o)
			defer watch(t, c, nil)() // what is on disk cannot be summed up while one file grows and another one shrinks
			own := mustAcquire(t, c, FileInfo{ID: 1, Length: 14 * mib, BlockSize: mib})
			near := mustAcquire(t, c, FileInfo{ID: 2, Length: 8 * mib, BlockSize: mib})
			other := mustAcquire(t, c, FileInfo{ID: 3, Length: 8 * mib, BlockSize: mib})
			put(t, own, 0, 6*mib)
			if !near.HasNearRoom() || !putNear(t, near, 0, near.entry.info.Length) {
				t.Fatal("there is room for a near copy")
			}
			for range 5 {
				check(t, near, 0, near.entry.info.Length)
			}
			if !other.HasNearRoom() || !putNear(t, other, 0, 8*mib) {
				t.Error("near copies give no way to newer ones")
			}
			if check(t, own, 0, 6*mib) != 6*mib {
				t.Error("near copies made others go")
			}
			if c.CachedBytes(2) == near.entry.info.Length {
				t.Error("the older near copy is still whole")
			}
			for off := 6 * mib; off < 14*mib; off += mib {
				if !put(t, own, int64(off), mib) {
					t.Fatalf("no room at %d", off)
				}
			}
			if n := check(t, own, 0, 14*mib); n != 14*mib {
				t.Errorf("%d MiB are left of 14, while near copies take %d", n/mib, c.CachedBytes(2)+c.CachedBytes(3))
			}
			large := mustAcquire(t, c, FileInfo{ID: 4, Length: 8 * mib, BlockSize: mib})
			if large.HasNearRoom() || putNear(t, large, 0, 8*mib) {
				t.Error("a near copy was made where there is no room")
			}
			if check(t, own, 0, 14*mib) != 14*mib {
				t.Error("near copies made others go")
			}
			audit(t, c)
		})
	}
}

// A restart, and bytes of both kinds in one file, do not change what is a near copy.
func TestNearCopiesStayKnown(t *testing.T) {
	o := one(t.TempDir(), 32*mib)
	info := FileInfo{ID: 1, Length: 5*mib + 77, BlockSize: mib}
	kinds := func(c *Cache) (text string) {
		for i := range int64(6) {
			text += fmt.Sprint(map[bool]string{true: "near ", false: "own "}[c.IsNear(1, i)])
		}
		return text
	}
	want := func(c *Cache, when, want string) {
		t.Helper()
		if got := kinds(c); got != want {
			t.Errorf("%s: %s, want %s", when, got, want)
		}
	}
	c, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	f := mustAcquire(t, c, info)
	put(t, f, mib, mib)
	putNear(t, f, 2*mib, 512*kib)
	put(t, f, 2*mib+512*kib, 512*kib) // now others may ask for this block
	putNear(t, f, 0, info.Length)
	want(c, "put", "near own own near near near ")
	_, now, _ := c.Changes(0)
	f.Own(4*mib, 2*mib)
	want(c, "owned", "near own own near own own ")
	if changes, _, complete := c.Changes(now); !complete || len(changes) != 2 {
		t.Errorf("changes: %v", changes)
	}
	f.Own(info.Length, mib)
	f.Own(-1, mib)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	c = mustOpen(t, o)
	want(c, "after a restart", "near own own near near near ")
	if n := check(t, mustAcquire(t, c, info), 0, info.Length); n != info.Length {
		t.Errorf("%d of %d bytes after a restart", n, info.Length)
	}
	if s := c.Stats(); s.Damaged != 0 {
		t.Errorf("%+v", s)
	}
	audit(t, c)
}

// Pinned files keep their own blocks only.
func TestPinnedNearCopiesGo(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 16*mib))
	f := mustAcquire(t, c, FileInfo{ID: 1, Length: 2 * mib, BlockSize: mib})
	put(t, f, 0, mib)
	putNear(t, f, mib, mib)
	c.Pin(1, true)
	if c.DropBlock(1, 0) != 0 || c.DropBlock(1, 1) != mib {
		t.Error("a pinned block went, or a near copy stayed")
	}
}

func TestSpareCopyLeavesTheSpool(t *testing.T) {
	o, _ := memoryOnly(t, 16*mib)
	c := mustOpen(t, o)
	for id := int64(1); id <= 2; id++ {
		mustWriteDurable(t, c, id, 2*mib)
	}
	c.MarkSpare(2)
	wholeFile(t, c, 2, 2*mib)
	c.LetGo(1)
	c.LetGo(2)
	wait.Until(t, "the spool is empty", func() bool { return spooled(c) < mib })
	if !c.Has(1) || c.Has(2) {
		t.Errorf("the tier has the first copy: %t, the spare one: %t", c.Has(1), c.Has(2))
	}
}
