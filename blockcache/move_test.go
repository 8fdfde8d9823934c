package blockcache

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/test/wait"
)

func twoTiers(t *testing.T, fast, slow int64) Options {
	return Options{Pack: true, Tiers: []Tier{{Alias: "MEM", Dirs: []Dir{{t.TempDir(), fast}}}, {Alias: "HDD", Dirs: []Dir{{t.TempDir(), slow}}}}}
}

// readThrough puts a file, and reads it so many times.
func readThrough(t *testing.T, c *Cache, info FileInfo, times int) *File {
	t.Helper()
	f := mustAcquire(t, c, info)
	put(t, f, 0, info.Length)
	for range times {
		if check(t, f, 0, info.Length) != info.Length {
			t.Fatalf("file %d is not cached", info.ID)
		}
	}
	return f
}

func unpaced(int64) bool { return true }

// Files that arrive side by side fill one tier after the other.
func TestRoomOfTiersAddsUp(t *testing.T) {
	c := mustOpen(t, twoTiers(t, 4*mib, 16*mib))
	var files []*File
	for id := range int64(17) {
		files = append(files, mustAcquire(t, c, FileInfo{ID: id + 1, Length: mib, BlockSize: mib}))
		put(t, files[id], 0, ChunkSize)
	}
	for _, f := range files {
		put(t, f, 0, mib)
	}
	c.dirs[0].age(c.touches.Load(), 0)
	c.evictor.round(t.Context())
	if s := c.Stats(); s.EvictedBlocks > 0 || s.NotKept > 0 || c.TierOf(3) != 0 || c.TierOf(4) != 1 {
		t.Errorf("%+v; the third and the fourth file are in the tiers %d and %d", s, c.TierOf(3), c.TierOf(4))
	}
}

func TestHotFilesMoveUpAndColdOnesDown(t *testing.T) {
	for name, size := range map[string]int64{"of several blocks": mib + 5, "packed": 700 * kib} {
		t.Run(name, func(t *testing.T) {
			o := twoTiers(t, 4*mib, 32*mib)
			c := mustOpen(t, o)
			info := func(id int64) FileInfo { return FileInfo{ID: id, Length: size, BlockSize: mib} }
			const hot = 16
			for id := int64(1); id < hot; id++ {
				readThrough(t, c, info(id), 1)
			}
			readThrough(t, c, info(hot), 4)
			wait.Until(t, "the hot file is in the fast tier", func() bool { return c.TierOf(hot) == 0 })
			audit(t, c)
			if c.TierOf(1) != 1 || c.Stats().EvictedBlocks > 0 {
				t.Errorf("the coldest file is in tier %d; %+v", c.TierOf(1), c.Stats())
			}
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			c = mustOpen(t, o)
			for id := int64(1); id <= hot; id++ {
				if check(t, mustAcquire(t, c, info(id)), 0, size) != size {
					t.Errorf("file %d is gone after a restart", id)
				}
			}
			if c.TierOf(hot) != 0 || c.TierOf(1) != 1 {
				t.Error("files are back in their old tiers after a restart")
			}
		})
	}
}

// In epochs no file is hotter than another.
func TestEpochsMoveNothing(t *testing.T) {
	c := mustOpen(t, twoTiers(t, 4*mib, 32*mib))
	for range 4 {
		for id := int64(1); id <= 8; id++ {
			readThrough(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib}, 1)
			if c.mover.promote(id, unpaced); c.TierOf(id) != min(int(id/4), 1) {
				t.Fatalf("file %d is in tier %d", id, c.TierOf(id))
			}
		}
	}
}

func TestEvictedFilesMoveDown(t *testing.T) {
	o := twoTiers(t, 8*mib, 32*mib)
	c := mustOpen(t, o)
	for id := int64(1); id <= 7; id++ {
		readThrough(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib}, 1)
	}
	wait.Until(t, "the evictor has a budget", func() bool { return c.mover.demotions.Load() > 0 })
	if err := c.SetQuota(o.Tiers[0].Dirs[0].Path, 4*mib); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the fast tier is within its quota", func() bool { return used(c) <= 4*mib })
	if c.TierOf(1) != 1 || c.Stats().EvictedBlocks > 0 {
		t.Errorf("the coldest file is in tier %d; %+v", c.TierOf(1), c.Stats())
	}
}

// A move that fails leaves the file where it was, and nothing in the other tier.
func TestMovesThatFail(t *testing.T) {
	for name, trouble := range map[string]struct {
		during func(t *testing.T, c *Cache) bool
		want   error
		left   int64
	}{
		"the cache closes": {func(*testing.T, *Cache) bool { return false }, syscall.ECANCELED, 2 * mib},
		"it is dropped":    {func(_ *testing.T, c *Cache) bool { c.Drop(1); return true }, ErrMiss, 0},
		"there is no room": {func(_ *testing.T, c *Cache) bool { return c.SetQuota(c.dirs[1].path, mib) == nil }, syscall.ENOSPC, 2 * mib},
		"it is opened": {func(t *testing.T, c *Cache) bool {
			f, err := c.OpenShared(1)
			t.Cleanup(func() { f.Close() })
			return err == nil
		}, syscall.EEXIST, 2 * mib},
		"it is damaged": {func(_ *testing.T, c *Cache) bool {
			return os.WriteFile(c.dirs[0].dataPath(1), make([]byte, 2*mib), 0o600) == nil
		}, ErrMiss, 2*mib - ChunkSize},
	} {
		t.Run(name, func(t *testing.T) {
			c := mustOpen(t, twoTiers(t, 8*mib, 8*mib))
			f := readThrough(t, c, FileInfo{ID: 1, Length: 2 * mib, BlockSize: mib}, 0)
			err := c.mover.move(f.entry.body(), c.dirs[1], func(int64) bool { return trouble.during(t, c) })
			left, _ := filepath.Glob(filepath.Join(c.dirs[1].path, "blocks", "*", "*"))
			if !errors.Is(err, trouble.want) || c.TierOf(1) != 0 || c.CachedBytes(1) != trouble.left || len(left) > 0 || c.Usage()[1].Used > 0 {
				t.Errorf("%v; %d bytes in tier %d; left are %v, %+v", err, c.CachedBytes(1), c.TierOf(1), left, c.Usage()[1])
			}
		})
	}
}

func TestTheOnlyCopyDoesNotMove(t *testing.T) {
	c := mustOpen(t, twoTiers(t, 8*mib, 8*mib))
	w, err := c.Create(1, 5, true)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write([]byte("bytes")); errors.Join(err, w.Commit()) != nil {
		t.Fatal("cannot write")
	}
	if err := c.mover.move(c.table.lookup(1).body(), c.dirs[1], unpaced); err != errStays {
		t.Errorf("moved: %v", err)
	}
}

// The cache gives up what another program on its disk needs, and takes nothing while there is less.
func TestNeighborKeepsItsRoom(t *testing.T) {
	path := tmpfs(t, 16*mib)
	o := one(filepath.Join(path, "cache"), 64*mib)
	o.Neighbor = Neighbor{Path: path, Needs: 8 * mib}
	c := mustOpen(t, o)
	f := mustAcquire(t, c, FileInfo{ID: 1, Length: 20 * mib, BlockSize: mib})
	for off := int64(0); off < 20*mib; off += mib {
		put(t, f, off, mib)
	}
	wait.Until(t, "half of the disk is free", func() bool { return mounted(path) <= 8*mib })
	for _, name := range []string{"one", "two"} { // other programs take more than the other half
		wait.Until(t, "there is room for "+name, func() bool { return os.WriteFile(filepath.Join(path, name), make([]byte, 5*mib), 0o600) == nil })
	}
	wait.Until(t, "the cache is empty, and takes nothing", func() bool {
		return c.CachedBytes(1) == 0 && c.Usage()[0].Room == 0 && !put(t, f, 0, mib)
	})
	if err := failed(c, 0); err != nil {
		t.Error(err)
	}
}
