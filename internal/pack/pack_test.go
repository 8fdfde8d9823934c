package pack

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

// memory is a pack in which pages of zeros are holes.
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

func (m *memory) NextData(off int64) (int64, error) {
	for ; off < int64(len(m.b)); off++ {
		if m.b[off] != 0 {
			return off, nil
		}
	}
	return 0, io.EOF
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
	err := header().Scan(m, int64(len(m.b)), func(_ int64, r Record) {
		if r != recordOf(r.ID, content(r.ID, r.Length)) {
			t.Errorf("found %+v", r)
		}
		ids = append(ids, r.ID)
	})
	if err != nil {
		t.Fatal(err)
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
	_, opening := NewReader(m)
	for i, err := range []error{
		opening,
		r.Read(at[0], 1, 2*Chunk, make([]byte, 1), 0),
		r.Read(at[0], 1, 2*Chunk, make([]byte, 1), Chunk),
		header().Write(m, at[0], Record{}, nil),
		header().Scan(m, int64(len(m.b)), nil),
	} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestSpaceIsNeverGivenTwiceAndIsUsedAgain(t *testing.T) {
	var s Space
	taken := []Extent{{3 * Page, Page}, {4 * Page, 2 * Page}, {20 * Page, Page}}
	for i, want := range []Extent{{Page, 2 * Page}, {4 * Page, 0}, {6 * Page, 14 * Page}} {
		if gap := s.Found(taken[i]); gap != want {
			t.Errorf("gap %v, want %v", gap, want)
		}
	}
	const most, sizes = 50, 4
	r := rand.New(rand.NewPCG(3, 4))
	for range 20000 {
		if len(taken) == most {
			i := r.IntN(most)
			s.Free(taken[i])
			taken = slices.Delete(taken, i, i+1)
		}
		e := s.Take(Page * (1 + r.Int64N(sizes)))
		if e.At < Page || e.At+e.Size > s.End() || slices.ContainsFunc(taken, func(o Extent) bool { return o.At < e.At+e.Size && e.At < o.At+o.Size }) {
			t.Fatalf("%v was given while %v are taken", e, taken)
		}
		taken = append(taken, e)
	}
	if s.End() > most*sizes*sizes*Page {
		t.Errorf("the pack has grown to %d", s.End())
	}
}

// TestIndex keeps a copy of the table by the changes that it is told of, as the cache does for other processes.
func TestIndex(t *testing.T) {
	var x Index
	var shared []byte
	apply := func(e Extent) {
		if e.Size == int64(len(x.Bytes())) {
			shared = make([]byte, e.Size)
		}
		copy(shared[e.At:], x.Bytes()[e.At:][:e.Size])
	}
	const files = 20000
	idOf := func(n int64) int64 { return n<<24 | 0xffffff }
	want := map[int64]int64{}
	r := rand.New(rand.NewPCG(5, 6))
	apply(x.Delete(1, Page))
	for step := range int64(3 * files) {
		switch id := idOf(r.Int64N(files)); step % 4 {
		case 0:
			apply(x.Delete(id, want[id]))
			delete(want, id)
		case 1:
			apply(x.Delete(id, 1)) // an earlier record of the file
		default:
			want[id] = step * Page
			apply(x.Set(id, want[id]))
		}
	}
	size := int64(len(shared))
	for n := range int64(files) {
		if at, err := Lookup(bytes.NewReader(shared), size, idOf(n)); at != want[idOf(n)] || err != nil {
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
