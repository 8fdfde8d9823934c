package pack

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

// memory is a file in memory.
type memory struct {
	b   []byte
	err error // of each read and write
}

func (m *memory) ReadAt(p []byte, off int64) (int, error) {
	if m.err != nil {
		return 0, m.err
	}
	return bytes.NewReader(m.b).ReadAt(p, off)
}

func (m *memory) WriteAt(p []byte, off int64) (int, error) {
	if m.err != nil {
		return 0, m.err
	}
	end := (int(off) + len(p) + Page - 1) / Page * Page
	m.b = append(m.b, make([]byte, max(0, end-len(m.b)))...)
	return copy(m.b[off:], p), nil
}

func content(id, length int64) []byte {
	p := make([]byte, length)
	_, _ = rand.NewChaCha8([32]byte{byte(id)}).Read(p)
	return p
}

func header() Header { return Header{StoreID: 7, Salt: 11, Cluster: ClusterSum("one")} }

func recordOf(id int64, p []byte) Record {
	return Record{ID: id, Length: int64(len(p)), BlockSize: 64 << 20, Time: id, Near: id%2 == 0, Sums: Sums(p)}
}

// packOf holds files of these lengths, with the ids 1, 2 and so on.
func packOf(t *testing.T, lengths ...int64) (m *memory, r *Reader, at []int64) {
	t.Helper()
	m = &memory{b: header().Encode()}
	var space Space
	for i, length := range lengths {
		id := int64(i + 1)
		at = append(at, space.Take(Size(length)).At)
		if err := header().Write(m, at[i], recordOf(id, content(id, length)), content(id, length)); err != nil {
			t.Fatal(err)
		}
	}
	r, err := NewReader(m)
	if err != nil {
		t.Fatal(err)
	}
	return m, r, at
}

func scan(t *testing.T, m *memory) (ids []int64) {
	t.Helper()
	for at, end := int64(Page), int64(len(m.b)); at < end; at += Page {
		r, err := header().RecordAt(m, at, end)
		if err == ErrMismatch {
			continue
		}
		if err != nil || r != recordOf(r.ID, content(r.ID, r.Length)) {
			t.Errorf("found %+v, %v", r, err)
		}
		ids = append(ids, r.ID)
	}
	return ids
}

func TestRangesComeBack(t *testing.T) {
	lengths := []int64{1, Page - DataOffset, Page - DataOffset + 1, Chunk, Chunk + 1, 100 << 10, Below - 1}
	_, r, at := packOf(t, lengths...)
	random := rand.New(rand.NewPCG(1, 2))
	for i, length := range lengths {
		id := int64(i + 1)
		want := content(id, length)
		for try := range 20 {
			off := random.Int64N(length)
			p := make([]byte, 1+random.Int64N(length-off))
			if try == 0 {
				off, p = 0, make([]byte, length)
			}
			if err := r.Read(at[i], id, length, p, off); err != nil || !bytes.Equal(p, want[off:][:len(p)]) {
				t.Fatalf("%d bytes at %d of %d: %v", len(p), off, length, err)
			}
		}
	}
}

func TestOnlyTheExpectedRecordIsRead(t *testing.T) {
	m, r, at := packOf(t, 100, 100, 100)
	copy(m.b[at[2]:], m.b[at[0]:at[1]])
	for name, c := range map[string]struct{ at, id, length, n, off int64 }{
		"another id":      {at[0], 2, 100, 100, 0},
		"a shorter file":  {at[0], 1, 99, 99, 0},
		"a longer file":   {at[0], 1, 101, 100, 0},
		"a moved record":  {at[2], 1, 100, 100, 0},
		"the header":      {0, 1, 100, 100, 0},
		"a bad offset":    {-Page, 1, 100, 100, 0},
		"beyond the pack": {1 << 40, 1, 100, 100, 0},
		"beyond the file": {at[0], 1, 100, 100, 1},
		"before the file": {at[0], 1, 100, 10, -1},
		"a large file":    {at[0], 1, Below, 100, 0},
	} {
		p := make([]byte, c.n)
		if err := r.Read(c.at, c.id, c.length, p, c.off); err != ErrMismatch || slices.Max(p) != 0 {
			t.Errorf("%s: %v, %v", name, err, p)
		}
	}
	copy(m.b, Header{StoreID: 7, Salt: 12}.Encode())
	other, _ := NewReader(m)
	if err := other.Read(at[0], 1, 100, make([]byte, 100), 0); err != ErrMismatch {
		t.Errorf("the record of another pack: %v", err)
	}
}

func TestEveryFlippedBitIsNoticed(t *testing.T) {
	const length = 300
	m, r, at := packOf(t, length)
	for bit := range int64(8 * (DataOffset + length)) {
		m.b[at[0]+bit/8] ^= 1 << (bit % 8)
		if err := r.Read(at[0], 1, length, make([]byte, 1), 5); err != ErrMismatch {
			t.Fatalf("bit %d of the record: %v", bit, err)
		}
		m.b[at[0]+bit/8] ^= 1 << (bit % 8)
	}
	for bit := range 8 * headerSize {
		m.b[bit/8] ^= 1 << (bit % 8)
		if _, err := NewReader(m); err != ErrMismatch {
			t.Fatalf("bit %d of the header: %v", bit, err)
		}
		m.b[bit/8] ^= 1 << (bit % 8)
	}
	if h, err := ReadHeader(m); h != header() || err != nil {
		t.Errorf("%+v, %v", h, err)
	}
}

func TestScanSkipsWhatIsNoRecord(t *testing.T) {
	m, _, at := packOf(t, 5000, 70000, 1, 9000, 20, 9000)
	clear(m.b[at[1]:at[2]])                  // a hole
	clear(m.b[at[3]:][:DataOffset])          // bytes without a head
	copy(m.b[at[3]+Page:], m.b[at[2]:at[3]]) // which look like a record
	m.b = m.b[:len(m.b)-Page]                // a record that is cut off
	if got := scan(t, m); !slices.Equal(got, []int64{1, 3, 5}) {
		t.Errorf("found %v", got)
	}
}

func TestErrorsOfTheDiskArePassedOn(t *testing.T) {
	m, r, at := packOf(t, 2*Chunk)
	m.err = syscall.EIO
	_, scanning := header().RecordAt(m, at[0], int64(len(m.b)))
	_, opening := NewReader(m)
	for i, err := range []error{
		opening,
		r.Read(at[0], 1, 2*Chunk, make([]byte, 1), 0),
		r.Read(at[0], 1, 2*Chunk, make([]byte, 1), Chunk),
		header().Write(m, at[0], Record{}, nil),
		scanning,
	} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestSpaceIsNeverGivenTwiceAndIsUsedAgain(t *testing.T) {
	var s Space
	taken := []Extent{{3 * Page, Page}, {4 * Page, 2 * Page}, {20 * Page, Page}}
	s.Fence(30 * Page)
	for _, e := range taken {
		if !s.Found(e) || s.Found(Extent{e.At - Page, 2 * Page}) {
			t.Errorf("%v is refused, or may be overlapped", e)
		}
	}
	taken = append(taken, s.Take(Page))
	if gap := s.Gap(3*Page, 30*Page); gap != (Extent{6 * Page, 14 * Page}) || taken[3].At != 30*Page {
		t.Errorf("gap %v, and %v is given despite the fence", gap, taken[3])
	}
	s.Unfence()
	const most, sizes = 50, 4
	r := rand.New(rand.NewPCG(3, 4))
	for range 20000 {
		if len(taken) == most {
			i := r.IntN(most)
			s.Free(taken[i])
			taken = slices.Delete(taken, i, i+1)
		}
		e := s.Take(Page * (1 + r.Int64N(sizes)))
		if e.At < Page || e.At+e.Size > (s.pages+1)*Page || slices.ContainsFunc(taken, func(o Extent) bool { return o.At < e.At+e.Size && e.At < o.At+o.Size }) {
			t.Fatalf("%v was given while %v are taken", e, taken)
		}
		taken = append(taken, e)
	}
	if (s.pages+1)*Page > most*sizes*Page*5/4 {
		t.Errorf("the pack has grown to %d", (s.pages+1)*Page)
	}
}

func TestAPackDoesNotGrowWithEachSizeOfFiles(t *testing.T) {
	const room = 10_000 * Page
	var s Space
	var taken []Extent
	var used int64
	for size := int64(Page); size < 200*Page; size += 13 * Page {
		for range 2 * room / size {
			for ; used+size > room; taken = taken[1:] {
				s.Free(taken[0])
				used -= taken[0].Size
			}
			taken, used = append(taken, s.Take(size)), used+size
		}
	}
	if s.pages*Page > room*5/4 {
		t.Errorf("%d pages", s.pages)
	}
}

func TestAFullIndexTakesTheNewestFile(t *testing.T) {
	var x Index
	for id := int64(1); id < 4*leastHomes; id++ {
		x.Set(id, id*Page)
		if at, err := Lookup(bytes.NewReader(x.Bytes()), int64(len(x.Bytes())), id); at != id*Page {
			t.Fatalf("file %d is at %d: %v", id, at, err)
		}
	}
}

func TestIndex(t *testing.T) {
	const files = 20000
	table := &memory{b: NewIndex(files).Bytes()}
	size := int64(len(table.b))
	update := func(id, at int64, present bool) {
		if err := Update(table, size, id, at, present); err != nil {
			t.Fatal(err)
		}
	}
	idOf := func(n int64) int64 { return n<<24 | 0xffffff }
	want := map[int64]int64{}
	r := rand.New(rand.NewPCG(5, 6))
	update(1, Page, false)
	for step := range int64(3 * files) {
		switch id := idOf(r.Int64N(files)); step % 4 {
		case 0:
			update(id, want[id], false)
			delete(want, id)
		case 1:
			update(id, 1, false) // an earlier record of the file
		default:
			want[id] = step * Page
			update(id, want[id], true)
		}
	}
	for n := range int64(files) {
		if at, err := Lookup(table, size, idOf(n)); at != want[idOf(n)] || err != nil {
			t.Fatalf("file %d is at %d, want %d: %v", n, at, want[idOf(n)], err)
		}
	}
	if size > 8*slotSize*int64(len(want)) {
		t.Errorf("%d bytes for %d files", size, len(want))
	}
	for _, said := range []int64{size, 0, window * slotSize} {
		if _, err := Lookup(bytes.NewReader(nil), said, 1); err != ErrMismatch {
			t.Errorf("an empty table of %d bytes: %v", said, err)
		}
	}
}

// Whatever overwrites a part of a pack, a read returns the file's bytes or fails, and the records behind the damage are still found.
func FuzzPack(f *testing.F) {
	f.Add(uint16(Page+9), []byte{1})
	f.Add(uint16(Page+DataOffset), make([]byte, Page))
	f.Fuzz(func(t *testing.T, from uint16, damage []byte) {
		lengths := []int64{100, 2 * Page, 1}
		m, r, at := packOf(t, lengths...)
		start := int(from) % len(m.b)
		end := int64(start + copy(m.b[start:], damage))
		if h, err := ReadHeader(m); err == nil && h != header() {
			t.Errorf("the header is %+v", h)
		}
		for i, length := range lengths {
			id, got := int64(i+1), make([]byte, length)
			_, unfound := header().RecordAt(m, at[i], int64(len(m.b)))
			err := errors.Join(unfound, r.Read(at[i], id, length, got, 0))
			if err == nil && !bytes.Equal(got, content(id, length)) || err != nil && at[i] >= end {
				t.Errorf("file %d: %v", id, err)
			}
		}
	})
}
