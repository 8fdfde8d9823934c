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

const fileSize = 64*Page + 100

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
	r := NewReader(f)
	defer r.Close()
	buf, random := make([]byte, 2*fileSize), rand.New(rand.NewPCG(1, 2))
	near := func() int { return random.IntN(70)*Page + []int{0, 0, 0, 7}[random.IntN(4)] }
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
	r := NewReader(f)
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

func TestErrorsAreThoseOfTheFile(t *testing.T) {
	f, _ := coldFile(t)
	r := NewReader(f)
	r.Close()
	if _, err := r.ReadAt(make([]byte, 16*Page), 0); err != nil {
		t.Errorf("without a direct descriptor: %v", err)
	}
	f.Close()
	if _, err := NewReader(f).ReadAt(make([]byte, 16*Page), 0); !errors.Is(err, os.ErrClosed) {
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
