package pagecache

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"unsafe"

	"goosefs/internal/crc"

	"golang.org/x/sys/unix"
)

const fileSize = 12*crc.Chunk + 100

// coldFile returns a file that the kernel has been asked to drop, with its content.
func coldFile(t *testing.T) (*os.File, []byte) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	content := make([]byte, fileSize)
	rand.NewChaCha8([32]byte{1}).Read(content)
	if _, err := f.Write(content); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)); err != nil {
		t.Fatal(err)
	}
	return f, content
}

func TestReadsLikeTheFile(t *testing.T) {
	f, content := coldFile(t)
	r := NewReader(f, Bypass)
	defer r.Close()
	buf, random := make([]byte, 2*fileSize), rand.New(rand.NewPCG(1, 2))
	near := func() int { return random.IntN(fileSize/Page+6)*Page + []int{0, 0, 0, 7}[random.IntN(4)] }
	for range 300 {
		unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		off, p := near(), buf[near()%Page:][:near()]
		want := content[min(off, fileSize):min(off+len(p), fileSize)]
		n, err := r.ReadAt(p, int64(off))
		if !bytes.Equal(p[:n], want) || (err == io.EOF) != (n < len(p)) {
			t.Fatalf("%d bytes at %d: got %d, %v", len(p), off, n, err)
		}
	}
}

func TestWholePagesStayOutOfThePageCache(t *testing.T) {
	f, content := coldFile(t)
	r := NewReader(f, Bypass)
	defer r.Close()
	cold := r.Lacks(0, Page) // it is not on tmpfs
	p := make([]byte, 32*Page)
	if _, err := r.ReadAt(p, 0); err != nil || !bytes.Equal(p, content[:len(p)]) {
		t.Fatalf("wrong bytes, or %v", err)
	}
	if !r.unable.Load() && r.Lacks(0, Page) != cold {
		t.Error("the read has filled the page cache")
	}
}

// Whatever the range and the memory, a read succeeds if and only if it touches no damaged chunk.
func TestReadVerified(t *testing.T) {
	f, content := coldFile(t)
	var sums []uint32
	for chunk := range slices.Chunk(content, crc.Chunk) {
		sums = append(sums, crc32.Checksum(chunk, crc32.MakeTable(crc32.Castagnoli)))
	}
	r := NewReader(f, Bypass)
	defer r.Close()
	var scratch sync.Pool
	buf, random := make([]byte, 2*fileSize), rand.New(rand.NewPCG(3, 4))
	near := func() int {
		unit := []int{crc.Chunk, Page, 1}[random.IntN(3)]
		return random.IntN(fileSize/unit+1) * unit
	}
	for _, bad := range []int{0, 3*crc.Chunk - 1, 7 * crc.Chunk, fileSize - 1} {
		if _, err := f.WriteAt([]byte{content[bad] ^ 1}, int64(bad)); err != nil || f.Sync() != nil {
			t.Fatal(err)
		}
		for range 100 {
			unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
			off := min(near(), fileSize-1)
			end := min(off+max(1, near()), fileSize)
			p, first, last := buf[near()%Page:][:end-off], off/crc.Chunk, (end-1)/crc.Chunk
			var want error
			if first <= bad/crc.Chunk && bad/crc.Chunk <= last {
				want = ErrDamaged
			}
			err := r.ReadVerified(p, int64(off), fileSize, sums[first:last+1], &scratch)
			if err != want || err == nil && !bytes.Equal(p, content[off:end]) {
				t.Fatalf("%d to %d, with damage at %d: %v", off, end, bad, err)
			}
		}
		if _, err := f.WriteAt(content[bad:][:1], int64(bad)); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.ReadVerified(buf[:2*crc.Chunk], 0, fileSize, sums[:1], &scratch); err != ErrDamaged {
		t.Errorf("with too few checksums: %v", err)
	}
	if err := r.ReadVerified(buf[:1], fileSize-1, fileSize+1, sums[len(sums)-1:], &scratch); err != io.EOF {
		t.Errorf("of a file that was cut off: %v", err)
	}
}

func TestErrorsAreThoseOfTheFile(t *testing.T) {
	f, _ := coldFile(t)
	r := NewReader(f, Bypass)
	r.Close()
	if _, err := r.ReadAt(make([]byte, 16*Page), 0); err != nil {
		t.Errorf("without a direct descriptor: %v", err)
	}
	f.Close()
	if _, err := NewReader(f, Bypass).ReadAt(make([]byte, 16*Page), 0); !errors.Is(err, os.ErrClosed) {
		t.Errorf("read: %v", err)
	}
}

func TestResidentPages(t *testing.T) {
	f, _ := coldFile(t)
	size, end := os.Getpagesize(), int64(1<<30)
	if _, err := f.WriteAt(make([]byte, 3*size), end); err != nil {
		t.Fatal(err)
	}
	for off, want := range map[int64]int{end: 3, end / 2: 0} {
		if got, err := residentPages(int(f.Fd()), off, 3*size); err != nil || got != want {
			t.Errorf("at %d: %d pages, want %d: %v", off, got, want, err)
		}
	}
}

func TestBuffersAreAlignedApartAndBounded(t *testing.T) {
	const buffers = 5
	b := Buffers{Bytes: buffers*maxBuffer + 7}
	for _, n := range []int{0, minBuffer - 1, maxBuffer + 1} {
		if p, _ := b.Get(n); p != nil {
			t.Errorf("got a buffer of %d bytes", n)
		}
	}
	for _, n := range []int{minBuffer, maxBuffer} {
		var lent [buffers][]byte
		var release [buffers]func()
		for i := range lent {
			if lent[i], release[i] = b.Get(n); len(lent[i]) != n || uintptr(unsafe.Pointer(&lent[i][0]))%Page != 0 {
				t.Fatalf("buffer %d has %d bytes at %p", i, len(lent[i]), lent[i])
			}
			copy(lent[i], bytes.Repeat([]byte{byte(i)}, n))
		}
		if p, _ := b.Get(n); p != nil {
			t.Error("got more buffers than there are")
		}
		for i, p := range lent {
			if bytes.Count(p, []byte{byte(i)}) != n {
				t.Errorf("buffer %d overlaps another", i)
			}
			release[i]()
		}
	}
}
