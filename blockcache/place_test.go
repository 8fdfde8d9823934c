package blockcache

import "testing"

func TestNewFilesSpreadOverDisksOfAnyFill(t *testing.T) {
	o := one(t.TempDir(), 32*mib)
	fill(t, o, FileInfo{ID: 1000, Length: 12 * mib, BlockSize: mib})
	o.Tiers[0].Dirs = append(o.Tiers[0].Dirs, Dir{t.TempDir(), 32 * mib})
	c := mustOpen(t, o)
	for id := int64(1); id <= 16; id++ { // large and small ones take turns
		put(t, mustAcquire(t, c, FileInfo{ID: id, Length: 1 + id%2*(mib-1), BlockSize: mib}), 0, mib)
	}
	if got := c.Usage()[0].Dirs[1].Used; got < 3*mib || got > 5*mib+mib/2 {
		t.Errorf("the empty disk got %d bytes of 8 MiB", got)
	}
}
