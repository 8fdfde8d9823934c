package blockcache

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func small() FileInfo { return FileInfo{ID: 1, Length: 20*kib + 1, BlockSize: 64 * mib} }

// sealed makes a directory that holds a small file, and returns the only name that it has.
func sealed(t *testing.T) (dir, name string) {
	t.Helper()
	dir = t.TempDir()
	fill(t, one(dir, 16*mib), small())
	names, err := filepath.Glob(dir + "/blocks/*/*")
	if err != nil || len(names) != 1 {
		t.Fatalf("%v, %v", names, err)
	}
	return dir, strings.TrimPrefix(names[0], dir)
}

// reread opens a directory, and returns how much of the small file is there. It can be put again in any case.
func reread(t *testing.T, dir string) (n int64, s Stats) {
	t.Helper()
	c, err := Open(one(dir, 16*mib))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f := mustAcquire(t, c, small())
	n, s = check(t, f, 0, small().Length), c.Stats()
	if !put(t, f, 0, small().Length) || check(t, f, 0, small().Length) != small().Length {
		t.Error("cannot be made whole again")
	}
	audit(t, c)
	if real := walked(dir); real > used(c) {
		t.Errorf("%d on disk, %d accounted for", real, used(c))
	}
	return n, s
}

func TestSealedFileIsReadBack(t *testing.T) {
	dir, _ := sealed(t)
	if n, s := reread(t, dir); n != small().Length || s.Damaged+s.Quarantined != 0 {
		t.Errorf("%d bytes, %+v", n, s)
	}
}

// TestSealedFileOfAnyLength: a crash came before, while or after it was written.
func TestSealedFileOfAnyLength(t *testing.T) {
	dir, name := sealed(t)
	for _, n := range []int64{0, 1, pageSize, small().Length - 1, small().Length + 1, ChunkSize, ChunkSize + 1, mib} {
		dir := copyDir(t, dir)
		if err := os.Truncate(dir+name, n); err != nil {
			t.Fatal(err)
		}
		if got, s := reread(t, dir); got != 0 || s.Quarantined != 0 {
			t.Errorf("%d bytes of a file of %d, %+v", got, n, s)
		}
	}
}

func TestFlippedBitsOfASealedFile(t *testing.T) {
	dir, name := sealed(t)
	c := mustOpen(t, one(dir, 16*mib))
	f := mustAcquire(t, c, small())
	damaged := int64(0)
	for bit := int64(0); bit < small().Length*8; bit += 9973 {
		damaged++
		flip(t, dir+name, bit)
		if check(t, f, 0, small().Length) != 0 {
			t.Fatalf("bit %d: damaged bytes came back", bit)
		}
		if !put(t, f, 0, small().Length) || check(t, f, 0, small().Length) != small().Length {
			t.Fatalf("bit %d: not healed by a put", bit)
		}
	}
	if s := c.Stats(); s.Damaged != damaged {
		t.Errorf("%d damaged, want %d", s.Damaged, damaged)
	}
	audit(t, c)
}

// TestSealedFileOfAnotherName is one that is not what its name says: nothing of it is used.
func TestSealedFileOfAnotherName(t *testing.T) {
	dir, name := sealed(t)
	folder, base := filepath.Split(name)
	parts := strings.Split(base, ".")
	for _, other := range []string{
		fmt.Sprintf("1.65536.%s.new", parts[2]),
		fmt.Sprintf("1.%s.%s.new", parts[1], anotherDigit(parts[2], 1)),
		fmt.Sprintf("1.%s.%s.new", parts[1], anotherDigit(parts[2], 12)),
		fmt.Sprintf("1.%s.%s.new", parts[1], parts[2][1:]),
		fmt.Sprintf("1.0.%s.new", parts[2]),
		fmt.Sprintf("-1.%s.%s.new", parts[1], parts[2]),
		fmt.Sprintf("2.%s.%s.new", parts[1], parts[2]),
		fmt.Sprintf("01.%s.%s.new", parts[1], parts[2]),
		"1.new", ".new", "...new",
	} {
		dir := copyDir(t, dir)
		if err := os.Rename(dir+name, dir+folder+other); err != nil {
			t.Fatal(err)
		}
		if n, _ := reread(t, dir); n != 0 {
			t.Errorf("%s: %d bytes", other, n)
		}
		if _, err := os.Stat(dir + folder + other); !os.IsNotExist(err) {
			t.Errorf("%s is still there: %v", other, err)
		}
	}
}

// anotherDigit is a hexadecimal number with another digit at i.
func anotherDigit(number string, i int) string {
	digit := "0"
	if number[i] == '0' {
		digit = "1"
	}
	return number[:i] + digit + number[i+1:]
}

// TestSealedFileOfAnotherWorker was moved here from its directory, where the id may mean another file.
func TestSealedFileOfAnotherWorker(t *testing.T) {
	theirs, name := sealed(t)
	ours := t.TempDir()
	fill(t, one(ours, 16*mib), victim())
	if err := os.MkdirAll(filepath.Dir(ours+name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := copyFile(theirs+name, ours+name); err != nil {
		t.Fatal(err)
	}
	if n, _ := reread(t, ours); n != 0 {
		t.Errorf("%d bytes", n)
	}
}

func TestSealedNearCopyStaysKnown(t *testing.T) {
	o := one(t.TempDir(), 16*mib)
	c, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if !putNear(t, mustAcquire(t, c, small()), 0, small().Length) || !c.IsNear(1, 0) {
		t.Error("no near copy")
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	c = mustOpen(t, o)
	if !c.IsNear(1, 0) || check(t, mustAcquire(t, c, small()), 0, small().Length) != small().Length {
		t.Error("no near copy after a restart")
	}
}

// TestSealedFileIsRemovedByOthers: what is gone is dropped, and can be put again.
func TestSealedFileIsRemovedByOthers(t *testing.T) {
	dir, _ := sealed(t)
	c := mustOpen(t, one(dir, 16*mib))
	if err := os.RemoveAll(dir + "/blocks"); err != nil {
		t.Fatal(err)
	}
	c.checkDirs()
	if n := c.CachedBytes(1); n != 0 {
		t.Errorf("%d bytes are said to be there", n)
	}
	f := mustAcquire(t, c, small())
	if !put(t, f, 0, small().Length) || check(t, f, 0, small().Length) != small().Length {
		t.Error("cannot be put again")
	}
	audit(t, c)
}

// TestSealedFileVanishesWhileOpening: it is missing, and nothing else.
func TestSealedFileVanishesWhileOpening(t *testing.T) {
	dir, name := sealed(t)
	c := mustOpen(t, one(dir, 16*mib))
	names, err := os.ReadDir(filepath.Dir(dir + name))
	if err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	if err := os.Remove(dir + name); err != nil {
		t.Fatal(err)
	}
	if l, err := c.loader.loadName(&restoration{dir: c.dirs[0]}, shard(1), names[0], nil); l.body != nil || err != nil {
		t.Errorf("%v, %v", l.body, err)
	}
}

// TestSmallFileWithAnIndex is how versions before the seals stored it. It is read, and healed in its place.
func TestSmallFileWithAnIndex(t *testing.T) {
	dir := t.TempDir()
	fill(t, one(dir, 16*mib), victim())
	c := mustOpen(t, one(dir, 16*mib))
	store := c.StoreID()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	info := small()
	info.ID = 2
	data := original(info, 0, info.Length)
	index := append(header{storeID: store, info: info}.encode(), encodeSlots([]uint64{recordOf(2, 0, data, false)})...)
	if err := os.MkdirAll(filepath.Dir(dirPath{dir}.data(2)), 0o700); err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string][]byte{dirPath{dir}.data(2): data, dirPath{dir}.index(2): index} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c = mustOpen(t, one(dir, 16*mib))
	f := mustAcquire(t, c, info)
	if n := check(t, f, 0, info.Length); n != info.Length {
		t.Errorf("%d bytes", n)
	}
	flip(t, dirPath{dir}.data(2), 77)
	if check(t, f, 0, info.Length) != 0 || !put(t, f, 0, info.Length) || check(t, f, 0, info.Length) != info.Length {
		t.Error("not healed")
	}
	if s := c.Stats(); s.Damaged != 1 || s.Quarantined != 0 {
		t.Errorf("%+v", s)
	}
	audit(t, c)
}
