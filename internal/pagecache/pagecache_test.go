package pagecache

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

const fileSize = minMapped + 64*Page + 100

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

func TestMap(t *testing.T) {
	const off = Page + 7
	page, err := unix.Mmap(-1, 0, Page, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(page)
	populates := unix.Madvise(page, unix.MADV_POPULATE_READ) == nil
	for _, mode := range []Mode{Bypass, Fill} {
		f, content := coldFile(t)
		r := NewReader(f, mode)
		defer r.Close()
		maps := func(n int) bool {
			data, unmap := r.Map(off, n)
			if data != nil {
				defer unmap()
				if !bytes.Equal(data, content[off:off+n]) {
					t.Errorf("mode %v: wrong bytes", mode)
				}
			}
			return data != nil
		}
		if cold := r.Lacks(off, minMapped); maps(minMapped) != (!cold || mode == Fill && populates) {
			t.Errorf("mode %v, cold %v: the wrong one is mapped", mode, cold)
		}
		if _, err := f.ReadAt(make([]byte, fileSize), 0); err != nil {
			t.Fatal(err)
		}
		if !maps(minMapped) || maps(minMapped-1) {
			t.Errorf("mode %v: large ranges in memory are to be mapped, and only those", mode)
		}
		if err := f.Truncate(2 * Page); err != nil {
			t.Fatal(err)
		}
		if maps(minMapped) {
			t.Errorf("mode %v: a range behind the end is mapped", mode)
		}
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
