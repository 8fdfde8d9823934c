package blockcache

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"goosefs/blockcache/pack"
	"goosefs/test/wait"
)

func packing(path string, quota int64) Options {
	o := one(path, quota)
	o.Pack = true
	return o
}

// little is a file that fits into a pack; the lengths differ with the id.
func little(id int64) FileInfo {
	lengths := []int64{100 * kib, 1, pageSize - pack.DataOffset, ChunkSize, 5000, 2*ChunkSize + 1}
	return FileInfo{ID: id, Length: lengths[id%int64(len(lengths))], BlockSize: 4 * mib}
}

// putLittle puts the files from 1 to n.
func putLittle(t *testing.T, c *Cache, n int64) {
	t.Helper()
	for id := int64(1); id <= n; id++ {
		if !put(t, mustAcquire(t, c, little(id)), 0, mib) {
			t.Fatalf("file %d is not kept", id)
		}
	}
}

// readable lists those of the files from 1 to n that the cache returns whole.
func readable(t *testing.T, c *Cache, n int64) (ids []int64) {
	t.Helper()
	for id := int64(1); id <= n; id++ {
		if info := little(id); check(t, mustAcquire(t, c, info), 0, info.Length) == info.Length {
			ids = append(ids, id)
		}
	}
	return ids
}

// packedDir is a directory whose pack has the files from 1 to n, and where they are.
func packedDir(t *testing.T, n int64) (path string, places map[int64]pack.Extent) {
	t.Helper()
	path, places = t.TempDir(), map[int64]pack.Extent{}
	c := mustOpen(t, packing(path, 16*mib))
	putLittle(t, c, n)
	for id := int64(1); id <= n; id++ {
		places[id] = c.table.lookup(id).body().packed.at
	}
	c.Close()
	return path, places
}

func packIn(root string) string { return (&dir{path: root}).packPath() }

func dataFiles(root string) []string {
	found, _ := filepath.Glob(filepath.Join(root, "blocks", "*", "*"))
	return found
}

// balanced checks that no more is on disk than is counted, and that nothing is counted once all files are dropped.
func balanced(t *testing.T, c *Cache, root string) {
	t.Helper()
	audit(t, c)
	if real, said := walked(root), used(c); real > said {
		t.Errorf("%d on disk, %d accounted for", real, said)
	}
	for b := range c.Blocks() {
		c.Drop(b.FileID)
	}
	if left, files := c.Usage()[0].Used, dataFiles(root); left != 0 || len(files) != 0 {
		t.Errorf("an empty cache uses %d bytes and has %v", left, files)
	}
}

// outsider reads a pack as another process does.
type outsider struct {
	records, index *os.File
	indexSize      int64
	reader         *pack.Reader
}

func borrow(t *testing.T, c *Cache, id PackID) *outsider {
	t.Helper()
	records, err := c.OpenPack(id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { records.Close() })
	index, err := c.OpenPackIndex(id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { index.Close() })
	stat, _ := index.Stat()
	reader, err := pack.NewReader(records)
	if err != nil {
		t.Fatal(err)
	}
	return &outsider{records, index, stat.Size(), reader}
}

func (o *outsider) has(t *testing.T, info FileInfo) bool {
	at, _ := pack.Lookup(o.index, o.indexSize, info.ID)
	return o.hasAt(t, info, at)
}

func (o *outsider) hasAt(t *testing.T, info FileInfo, at int64) bool {
	p := make([]byte, info.Length)
	err := o.reader.Read(at, info.ID, info.Length, p, 0)
	if err == nil && !bytes.Equal(p, original(info, 0, info.Length)) {
		t.Errorf("file %d: another process reads wrong bytes", info.ID)
	}
	return err == nil
}

func TestSmallFilesShareOneFile(t *testing.T) {
	const files = 30
	path, _ := packedDir(t, files)
	if got := dataFiles(path); !slices.Equal(got, []string{packIn(path)}) {
		t.Errorf("the cache has %v", got)
	}
	c := mustOpen(t, one(path, 16*mib)) // packs are read without the option, too
	o := borrow(t, c, mustAcquire(t, c, little(1)).Packed())
	for _, id := range readable(t, c, files) {
		if !o.has(t, little(id)) {
			t.Errorf("file %d is not in the index that was rebuilt", id)
		}
	}
	if s := c.Stats(); s.Hits != files || s.Damaged+s.Quarantined != 0 {
		t.Errorf("%+v", s)
	}
	if n := check(t, mustAcquire(t, c, little(5)), ChunkSize-1, ChunkSize+2); n != ChunkSize+2 {
		t.Errorf("%d bytes of a range", n)
	}
	balanced(t, c, path)
}

func TestWhatIsNotPacked(t *testing.T) {
	c := mustOpen(t, packing(t.TempDir(), 16*mib))
	for _, x := range []struct {
		info   FileInfo
		n      int64
		packed bool
	}{
		{FileInfo{1, mib - 1, mib}, mib, true},
		{FileInfo{2, mib, mib}, mib, false},
		{FileInfo{3, 2 * ChunkSize, ChunkSize}, mib, false},
		{FileInfo{4, 2 * ChunkSize, mib}, ChunkSize, false},
	} {
		f := mustAcquire(t, c, x.info)
		if !put(t, f, 0, x.n) || !put(t, f, 0, mib) || check(t, f, 0, mib) != x.info.Length || (f.Packed() != 0) != x.packed {
			t.Errorf("%+v: in pack %d", x, f.Packed())
		}
	}
	w, err := c.Create(5, 100, true)
	if err == nil {
		_, _ = w.Write(make([]byte, 100))
		err = w.Commit()
	}
	if err != nil || c.table.lookup(5).body().packed != nil {
		t.Errorf("an only copy: %v", err)
	}
}

func TestAnOlderCacheOpensWithPacks(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, one(path, 16*mib))
	putLittle(t, c, 6)
	c.Close()
	c = mustOpen(t, packing(path, 16*mib))
	if got := readable(t, c, 12); len(got) != 6 {
		t.Errorf("it has %v", got)
	}
	putLittle(t, c, 12)
	if got := readable(t, c, 12); len(got) != 12 {
		t.Errorf("it has %v", got)
	}
	balanced(t, c, path)
}

func TestDroppedFilesLeaveThePack(t *testing.T) {
	path, places := packedDir(t, 12)
	c := mustOpen(t, packing(path, 16*mib))
	id := mustAcquire(t, c, little(1)).Packed()
	o := borrow(t, c, id)
	before, said := walked(path), used(c)
	if c.Drop(6) != little(6).Length || c.DropBlock(5, 0) != little(5).Length {
		t.Fatal("not dropped")
	}
	freed := places[5].Size + places[6].Size
	if before-walked(path) < freed-pageSize || said-used(c) != freed+2*nameSpace {
		t.Errorf("of %d bytes, the disk got back %d and the quota %d", freed, before-walked(path), said-used(c))
	}
	if at, _ := pack.Lookup(o.index, o.indexSize, 6); at != 0 || o.hasAt(t, little(6), places[6].At) || !o.has(t, little(7)) {
		t.Errorf("another process finds a dropped file at %d, or misses its neighbour", at)
	}
	put(t, mustAcquire(t, c, little(18)), 0, mib)
	if c.table.lookup(18).body().packed.at.At != places[5].At || !o.has(t, little(18)) || o.hasAt(t, little(6), places[6].At) {
		t.Error("the free place does not belong to the next file that fits")
	}
	if got := readable(t, mustOpen(t, packing(copyDir(t, path), 16*mib)), 18); !slices.Equal(got, []int64{1, 2, 3, 4, 7, 8, 9, 10, 11, 12, 18}) {
		t.Errorf("after a restart: %v", got)
	}
	balanced(t, c, path)
	for _, f := range []*os.File{o.records, o.index} {
		if stat, _ := f.Stat(); stat.Size() != 0 {
			t.Errorf("another process keeps %d bytes of %s", stat.Size(), f.Name())
		}
	}
	if _, err := c.OpenPack(id); err != ErrMiss || c.CheckPack(id) != ErrMiss {
		t.Errorf("a pack that is gone: %v", err)
	}
}

func TestAnIndexThatHasGrownIsBorrowedAgain(t *testing.T) {
	c := mustOpen(t, packing(t.TempDir(), 16*mib))
	putLittle(t, c, 1)
	id := mustAcquire(t, c, little(1)).Packed()
	first := borrow(t, c, id)
	for n := range int64(400) {
		put(t, mustAcquire(t, c, little(7+6*n)), 0, mib)
	}
	if _, err := pack.Lookup(first.index, first.indexSize, 1); err != pack.ErrMismatch {
		t.Errorf("the first index: %v", err)
	}
	second := borrow(t, c, id)
	if !second.has(t, little(1)) || !second.has(t, little(7+6*399)) {
		t.Error("the second index lacks files")
	}
	c.Close()
	if second.has(t, little(1)) {
		t.Error("the index outlives the cache")
	}
}

func TestUsesByOtherProcessesKeepPackedFiles(t *testing.T) {
	for _, policy := range []string{LRU, TINYLFU} {
		path := t.TempDir()
		o := packing(path, 2*mib)
		o.Policy = policy
		c := mustOpen(t, o)
		hot, pinned := mustAcquire(t, c, little(6)), mustAcquire(t, c, little(12))
		put(t, hot, 0, mib)
		put(t, pinned, 0, mib)
		c.Pin(12, true)
		for n := int64(3); n < 100; n++ {
			put(t, mustAcquire(t, c, little(6*n)), 0, mib)
			c.Used(6)
			wait.Until(t, "the evictor is done", func() bool { return used(c) <= 2*mib*8/10 })
		}
		if !c.Has(6) || !c.Has(12) || c.Stats().EvictedBlocks < 80 {
			t.Errorf("%s: has the hot file: %v, the pinned one: %v; %+v", policy, c.Has(6), c.Has(12), c.Stats())
		}
		balanced(t, c, path)
	}
}

func TestNearCopiesInAPack(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, packing(path, 16*mib))
	info := little(6)
	if kept, _ := mustAcquire(t, c, info).PutNear(0, original(info, 0, info.Length)); !kept {
		t.Fatal("not kept")
	}
	for _, step := range []string{"packed", "unpacked"} {
		c.Close()
		c = mustOpen(t, packing(path, 16*mib))
		if f := mustAcquire(t, c, info); !c.IsNear(6, 0) || (f.Packed() != 0) != (step == "packed") || check(t, f, 0, mib) != info.Length {
			t.Errorf("%s: near %v, pack %d", step, c.IsNear(6, 0), f.Packed())
		}
		f, err := c.OpenShared(6)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
}

func TestSharingUnpacks(t *testing.T) {
	path, _ := packedDir(t, 6)
	c := mustOpen(t, packing(path, 16*mib))
	c.Pin(1, true)
	for id := int64(1); id <= 6; id++ {
		info := little(id)
		x := mustAcquire(t, c, info)
		open := func() (*os.File, error) { return c.OpenShared(id) }
		if id%2 == 0 {
			open = func() (*os.File, error) { _, f, _, err := openRange(x, 0, 1, 0); return f, err }
		}
		f, err := open()
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(f); !bytes.Equal(got, original(info, 0, info.Length)) || x.Packed() != 0 {
			t.Errorf("file %d: %d bytes, in pack %d", id, len(got), x.Packed())
		}
		f.Close()
	}
	if !c.table.lookup(1).body().pinned.Load() || exists(packIn(path)) {
		t.Error("the pin is lost, or the empty pack is still there")
	}
	if got := readable(t, mustOpen(t, packing(copyDir(t, path), 16*mib)), 6); len(got) != 6 {
		t.Errorf("after a restart: %v", got)
	}
	balanced(t, c, path)
}

func TestAFileThatCannotBeUnpackedStaysInThePack(t *testing.T) {
	path, _ := packedDir(t, 6)
	var disk faults
	o := packing(path, 16*mib)
	o.open, o.Policy = disk.open, NONE
	c := mustOpen(t, o)
	refused := func(why string) {
		t.Helper()
		if _, err := c.OpenShared(6); err != ErrTooMany || len(readable(t, c, 6)) != 6 || len(dataFiles(path)) != 1 {
			t.Errorf("%s: %v, %v", why, err, dataFiles(path))
		}
	}
	own := dirPath{path}.data(6)
	disk.on("open", own, syscall.EMFILE)
	refused("no descriptor")
	disk.set(func(op, path string) error {
		if op == "write" && path == own {
			return syscall.ENOSPC
		}
		return nil
	})
	refused("a full disk")
	disk.set(nil)
	if err := c.SetQuota(path, used(c)+ChunkSize); err != nil {
		t.Fatal(err)
	}
	refused("no quota")
	balanced(t, c, path)
}

// A crash may leave a file both in the pack and beside it.
func TestACrashWhileUnpacking(t *testing.T) {
	path, _ := packedDir(t, 6)
	before := copyDir(t, path)
	c := mustOpen(t, packing(path, 16*mib))
	f, err := c.OpenShared(6)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	c.Close()
	if err := copyFile(packIn(before), packIn(path)); err != nil {
		t.Fatal(err)
	}
	c = mustOpen(t, packing(path, 16*mib))
	if got := readable(t, c, 6); len(got) != 6 {
		t.Errorf("it has %v", got)
	}
	balanced(t, c, path)
}

// survivors opens a damaged directory, and returns which of the files from 1 to n it has. All can be put again.
func survivors(t *testing.T, path string, n int64) []int64 {
	t.Helper()
	c := mustOpen(t, packing(path, 16*mib))
	defer c.Close()
	if real, said := walked(path), used(c); real > said {
		t.Errorf("%d on disk, %d accounted for", real, said)
	}
	ids := readable(t, c, n)
	putLittle(t, c, n)
	if got := readable(t, c, n); int64(len(got)) != n {
		t.Errorf("not healed: %v", got)
	}
	balanced(t, c, path)
	return ids
}

// Nothing is synced: after a power cut any page may be missing, and the pack may end anywhere.
func TestPackAfterAPowerCut(t *testing.T) {
	const files = 8
	path, places := packedDir(t, files)
	whole, err := os.ReadFile(packIn(path))
	if err != nil {
		t.Fatal(err)
	}
	whole = whole[:places[files].At+places[files].Size]
	r := rand.New(rand.NewPCG(7, 8))
	for round := range 20 {
		left := bytes.Clone(whole)
		for range r.IntN(6) {
			clear(left[r.IntN(len(left)/pageSize)*pageSize:][:pageSize])
		}
		clear(left[places[1+r.Int64N(files)].At:][:pageSize])
		if round%3 == 0 {
			left = left[:r.IntN(len(left))]
		}
		var want []int64
		for id := int64(1); id <= files; id++ {
			at, end := places[id].At, places[id].At+places[id].Size
			if end <= int64(len(left)) && bytes.Equal(left[at:end], whole[at:end]) && bytes.Equal(left[:pageSize], whole[:pageSize]) {
				want = append(want, id)
			}
		}
		if err := os.WriteFile(packIn(path), left, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := survivors(t, path, files); !slices.Equal(got, want) {
			t.Errorf("round %d: it has %v, want %v", round, got, want)
		}
	}
}

func TestFlippedBitsOfAPack(t *testing.T) {
	const files = 6
	path, places := packedDir(t, files)
	sound := copyDir(t, path)
	r := rand.New(rand.NewPCG(9, 10))
	for round := range int64(2 * files) {
		if err := copyFile(packIn(sound), packIn(path)); err != nil {
			t.Fatal(err)
		}
		id, bit := 1+round/2, r.Int64N(8*pack.DataOffset)
		if round%2 == 0 {
			bit = 8*pack.DataOffset + r.Int64N(8*little(id).Length)
		}
		flip(t, packIn(path), 8*places[id].At+bit)
		if got := survivors(t, path, files); len(got) != files-1 || slices.Contains(got, id) {
			t.Errorf("bit %d of file %d: it has %v", bit, id, got)
		}
	}
}

func TestDamageInAnOpenPack(t *testing.T) {
	path, places := packedDir(t, 12)
	c := mustOpen(t, packing(path, 16*mib))
	o := borrow(t, c, mustAcquire(t, c, little(1)).Packed())
	for _, id := range []int64{5, 6, 12} {
		flip(t, packIn(path), 8*(places[id].At+pack.DataOffset+little(id).Length-1))
		if o.has(t, little(id)) {
			t.Errorf("another process reads file %d", id)
		}
	}
	if _, err := c.OpenShared(5); err != ErrMiss {
		t.Errorf("a damaged file is unpacked: %v", err)
	}
	check(t, mustAcquire(t, c, little(6)), 0, mib)
	c.scrubber.scrubAll(func(int64) bool { return true })
	if s := c.Stats(); s.Rotten != 1 || c.Has(5) || c.Has(6) || c.Has(12) || len(readable(t, c, 12)) != 9 {
		t.Errorf("%+v", s)
	}
	balanced(t, c, path)
}

func TestAPackThatOthersTakeAway(t *testing.T) {
	for name, do := range map[string]func(root string) error{
		"removed":    func(root string) error { return os.Remove(packIn(root)) },
		"emptied":    func(root string) error { return os.Truncate(packIn(root), 0) },
		"all blocks": func(root string) error { return os.RemoveAll(filepath.Join(root, "blocks")) },
	} {
		t.Run(name, func(t *testing.T) {
			path, _ := packedDir(t, 6)
			c := mustOpen(t, packing(path, 16*mib))
			if err := do(path); err != nil {
				t.Fatal(err)
			}
			c.evictor.wake()
			wait.Until(t, "the files are dropped", func() bool { return c.Usage()[0].Used == 0 })
			putLittle(t, c, 6)
			if !borrow(t, c, mustAcquire(t, c, little(1)).Packed()).has(t, little(6)) {
				t.Error("there is no new pack")
			}
			balanced(t, c, path)
		})
	}
}

func TestAPackIsOfOneWorkerAndCluster(t *testing.T) {
	path, _ := packedDir(t, 6)
	first := copyDir(t, path)
	c := mustOpen(t, packing(path, 16*mib))
	o := borrow(t, c, mustAcquire(t, c, little(1)).Packed())
	if _, err := c.SetCluster("second"); err != nil || o.has(t, little(1)) || len(readable(t, c, 6)) != 0 {
		t.Errorf("files of the first cluster are left: %v", err)
	}
	putLittle(t, c, 3)
	c.Close()
	if got := survivors(t, path, 6); len(got) != 3 {
		t.Errorf("of the second cluster it has %v", got)
	}
	other, _ := packedDir(t, 1)
	for _, root := range []string{path, other} {
		if err := copyFile(packIn(first), packIn(root)); err != nil {
			t.Fatal(err)
		}
		if got := survivors(t, root, 6); len(got) != 0 {
			t.Errorf("of a foreign pack it has %v", got)
		}
	}
}

func TestFaultsUnderAPack(t *testing.T) {
	start := func(t *testing.T, files int64) (c *Cache, disk *faults, path string) {
		path, disk = t.TempDir(), &faults{}
		o := packing(path, 16*mib)
		o.open, o.Policy = disk.open, NONE
		c = mustOpen(t, o)
		putLittle(t, c, files)
		return c, disk, path
	}
	for _, files := range []int64{0, 5} {
		c, disk, path := start(t, files)
		disk.on("write", ".pack", syscall.ENOSPC)
		if put(t, mustAcquire(t, c, little(6)), 0, mib) || int64(len(readable(t, c, 6))) != files {
			t.Errorf("a full disk with %d files: it has %v", files, readable(t, c, 6))
		}
		disk.set(nil)
		wait.Until(t, "there is room again", func() bool { c.evictor.wake(); return put(t, mustAcquire(t, c, little(6)), 0, mib) })
		balanced(t, c, path)
	}
	for op, errno := range map[string]error{"punch": syscall.EOPNOTSUPP, "truncate": syscall.EFBIG} {
		c, disk, path := start(t, 0)
		disk.on(op, ".pack", errno)
		putLittle(t, c, 6)
		if len(readable(t, c, 6)) != 6 || exists(packIn(path)) {
			t.Errorf("%v: the cache has %v", errno, dataFiles(path))
		}
		balanced(t, c, path)
	}
	t.Run("space that cannot be freed stays counted", func(t *testing.T) {
		c, disk, path := start(t, 6)
		disk.on("punch", ".pack", syscall.ENOSPC)
		before := used(c)
		if c.Drop(6); used(c) != before-nameSpace {
			t.Errorf("used went from %d to %d", before, used(c))
		}
		if got := survivors(t, copyDir(t, path), 6); len(got) != 5 {
			t.Errorf("after a restart: %v", got)
		}
		disk.set(nil)
		c.evictor.wake()
		wait.Until(t, "it is freed", func() bool { return used(c) == before-nameSpace-pack.Size(little(6).Length) })
		disk.on("punch", ".pack", syscall.ENOSPC)
		balanced(t, c, path)
	})
	t.Run("a failed disk", func(t *testing.T) {
		c, disk, _ := start(t, 5)
		o := borrow(t, c, mustAcquire(t, c, little(1)).Packed())
		disk.on("write", ".pack", syscall.EIO)
		if put(t, mustAcquire(t, c, little(6)), 0, mib) || c.Usage()[0].Dirs[0].Failed == nil || o.has(t, little(1)) || c.Has(1) {
			t.Errorf("%+v", c.Usage())
		}
	})
	t.Run("at the start", func(t *testing.T) {
		c, disk, path := start(t, 5)
		c.Close()
		o := packing(path, 16*mib)
		o.open = disk.open
		disk.on("read", ".pack", syscall.ENOMEM)
		if _, err := Open(o); err == nil || !strings.Contains(err.Error(), ".pack") || !exists(packIn(path)) {
			t.Errorf("without memory: %v", err)
		}
		disk.on("read", ".pack", syscall.EIO)
		if c = mustOpen(t, o); c.Stats().Damaged != 1 || exists(packIn(path)) {
			t.Errorf("with a bad sector: %+v", c.Stats())
		}
	})
}

// Readers inside and outside, writers, the evictor and those who drop and unpack work in too little space.
func TestAllAtOnceOnAPack(t *testing.T) {
	for _, bound := range []string{"quota", "disk"} {
		t.Run(bound, func(t *testing.T) {
			path, quota := t.TempDir(), int64(2*mib)
			if bound == "disk" {
				path, quota = tmpfs(t, 2*mib), 16*mib
			}
			c := mustOpen(t, packing(path, quota))
			anchor := mustAcquire(t, c, little(601))
			put(t, anchor, 0, mib)
			c.Pin(601, true)
			o := borrow(t, c, anchor.Packed())
			stop := watch(t, c, nil)
			var wg sync.WaitGroup
			for seed := range uint64(4) {
				wg.Go(func() {
					r := rand.New(rand.NewPCG(seed, 1))
					for range 500 {
						info := little(1 + r.Int64N(100))
						f, _ := c.Acquire(info)
						switch r.IntN(10) {
						case 0:
							c.Drop(info.ID)
						case 1:
							if shared, err := c.OpenShared(info.ID); err == nil {
								if got, _ := io.ReadAll(shared); !bytes.Equal(got, original(info, 0, info.Length)) {
									t.Errorf("file %d is wrong after it was unpacked", info.ID)
								}
								shared.Close()
							}
						case 2, 3:
							o.has(t, info)
						case 4, 5:
							check(t, f, 0, mib)
						default:
							put(t, f, 0, mib)
						}
						f.Release()
					}
				})
			}
			wg.Wait()
			stop()
			if s := c.Stats(); s.Damaged != 0 || s.EvictedBlocks == 0 || s.Hits == 0 {
				t.Errorf("%+v", s)
			}
			c.Close()
			c = mustOpen(t, packing(path, quota))
			if readable(t, c, 100); c.Stats().Damaged != 0 {
				t.Errorf("after a restart: %+v", c.Stats())
			}
			balanced(t, c, path)
		})
	}
}
