package names

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"testing"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

type users struct{ needed, lost map[uint64]bool }

func (u *users) Needed(dir uint64) bool    { return u.needed[dir] }
func (u *users) Lost(dirs map[uint64]bool) { maps.Copy(u.lost, dirs) }

const base = 1 << 40

func open(t *testing.T, bytes int64) (*TrailJournal, *users) {
	fd, err := unix.MemfdCreate("places", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	file, u := os.NewFile(uintptr(fd), "places"), &users{map[uint64]bool{}, map[uint64]bool{}}
	t.Cleanup(func() { file.Close() })
	return OpenTrail(file, base, bytes, u), u
}

func (j *TrailJournal) memory() int64 {
	var st unix.Stat_t
	_ = unix.Fstat(int(j.file.Fd()), &st)
	return st.Blocks * 512
}

// read gives out so many numbered names of a directory, and returns the first and the last offset.
func (j *TrailJournal) read(dir uint64, names int) (first, last uint64) {
	trail := j.Trail(dir, ufs.Cursor{})
	defer trail.Save()
	for i := range names {
		last, _ = trail.Admit(fmt.Sprintf("image-%08d.jpg", i))
		if i == 0 {
			first = last
		}
	}
	return first, last
}

func (j *TrailJournal) has(dir, offset uint64) bool {
	_, found := j.Find(dir, offset)
	return found
}

// Each offset leads back to its cursor, also in the next process, and also where names come late as in a bucket.
func TestOffsetsNamePlaces(t *testing.T) {
	j, u := open(t, 1<<20)
	r, trail, tokens := rand.New(rand.NewPCG(1, 2)), j.Trail(7, ufs.Cursor{}), map[uint64]string{}
	for i := range 200 {
		stem := fmt.Sprintf("%03d%0*d", i, r.IntN(240), r.IntN(10))
		for _, name := range []string{stem + "-1", stem + "-1.json", stem + ".txt", stem, stem, "0"} {
			if offset, due := trail.Admit(name); due {
				cursor := trail.Cursor()
				tokens[offset] = string(cursor.Token())
			}
			if r.IntN(50) == 0 {
				trail.Save()
			}
		}
	}
	trail.Save()
	if len(tokens) != 4*200+1 {
		t.Fatalf("%d offsets", len(tokens))
	}
	next := OpenTrail(j.file, base, 1<<20, u)
	for offset, want := range tokens {
		if cursor, found := next.Find(7, offset); !found || string(cursor.Token()) != want || !IsPlace(offset) || int64(offset) < 0 {
			t.Fatalf("%#x leads to %q, want %q", offset, cursor.Token(), want)
		}
		if next.has(8, offset) {
			t.Fatal("another directory has the place")
		}
	}
}

func TestMemoryFollowsTheNeed(t *testing.T) {
	j, u := open(t, 1<<20)
	u.needed[1] = true
	first, last := j.read(1, 100_000)
	if bytes := j.memory(); bytes > 3*100_000 {
		t.Errorf("100,000 names take %d bytes", bytes)
	}
	j.read(2, 500_000)
	j.Trim()
	if !j.has(1, first) || !j.has(1, last) || u.lost[1] || j.memory() > 400_000 {
		t.Errorf("what is not needed has pushed out what is, or stays: %d bytes", j.memory())
	}
	u.needed[3] = true
	_, newest := j.read(3, 500_000)
	if j.has(1, first) || !u.lost[1] || !j.has(3, newest) || j.memory() > 1<<20 {
		t.Errorf("beyond the bound: %d bytes, lost %v", j.memory(), u.lost)
	}
	clear(u.needed)
	j.Trim()
	if j.memory() != 0 {
		t.Errorf("%d bytes stay", j.memory())
	}
}

func TestInheritedPlacesStayUntilDisowned(t *testing.T) {
	old, u := open(t, 1<<20)
	offset, _ := old.read(1, 10)
	j := OpenTrail(old.file, base, 1<<20, u)
	j.read(2, 10)
	j.Trim()
	if !j.has(1, offset) || !j.Inherited(1) || j.Inherited(2) {
		t.Error("the places of the earlier process are not kept as such")
	}
	j.Disown()
	j.Trim()
	if j.memory() != 0 || j.Inherited(1) {
		t.Errorf("%d bytes stay", j.memory())
	}
}

func TestFailedWriteIsReported(t *testing.T) {
	j, u := open(t, 1<<20)
	j.file.Close()
	j.read(1, 10)
	if !u.lost[1] {
		t.Error("the kernel may keep offsets that are not recorded")
	}
}

func TestTornRecordGivesNoOtherPlace(t *testing.T) {
	j, _ := open(t, 1<<20)
	_, offset := j.read(1, 50)
	want, _ := j.Find(1, offset)
	for _, whole := range j.records(j.segments[0]) {
		for i := range whole {
			damaged := append([]byte(nil), whole...)
			damaged[i] ^= 0x55
			for _, record := range [][]byte{whole[:i], damaged} {
				if got, found := search(record, offset); found && string(got.Token()) != string(want.Token()) {
					t.Fatalf("byte %d: %q", i, got.Token())
				}
			}
		}
	}
}
