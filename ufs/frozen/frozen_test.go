package frozen

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"goosefs/ufs"

	"github.com/erofs/go-erofs"
)

// shelf is files in memory.
type shelf struct {
	files map[int64][]byte
	list  []byte
	fails map[int64]error
}

func (s *shelf) ReadList(context.Context, string) ([]byte, error) {
	if s.list == nil {
		return nil, syscall.ENOENT
	}
	return s.list, nil
}

func (s *shelf) ReadFile(ctx context.Context, id int64, p []byte, off int64) error {
	if err := s.fails[id]; err != nil {
		return err
	}
	data := s.files[id]
	if off+int64(len(p)) > int64(len(data)) {
		return io.ErrUnexpectedEOF
	}
	copy(p, data[off:])
	return ctx.Err()
}

// grow makes a tree of some directories, files of many sizes, and links.
func grow(t testing.TB, seed uint64) (*shelf, []Entry, map[string][]byte) {
	r := rand.New(rand.NewPCG(seed, 1))
	s := &shelf{files: map[int64][]byte{}, fails: map[int64]error{}}
	when := time.Unix(1_700_000_000, 123)
	entries := []Entry{{Kind: fs.ModeDir | 0o755, Modified: when}}
	want := map[string][]byte{}
	for d := range 4 {
		dir := fmt.Sprintf("d%d", d)
		if d == 3 {
			dir = "d0/ü b"
		}
		entries = append(entries, Entry{Path: dir, Kind: fs.ModeDir | 0o750, Modified: when, UID: 7, GID: 8})
		for i := range 20 {
			size := r.IntN(3 * Block)
			switch i {
			case 0:
				size = 0
			case 1:
				size = Block
			case 2:
				size = 2*pieceMax + 5
			}
			data := make([]byte, size)
			for j := range data {
				data[j] = byte(r.Uint32())
			}
			id := int64(d*1000 + i + 1)
			s.files[id] = data
			name := fmt.Sprintf("%s/f%d", dir, i)
			want[name] = data
			entries = append(entries, Entry{Path: name, ID: id, Length: int64(size), Kind: 0o640, Modified: when.Add(time.Duration(i) * time.Second), UID: uint32(i)})
		}
		entries = append(entries, Entry{Path: dir + "/link", Kind: fs.ModeSymlink | 0o777, Target: "f2", Modified: when})
	}
	r.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
	return s, entries, want
}

// freeze makes a state of the tree, and opens it.
func freeze(t testing.TB, s *shelf, entries []Entry) (u *UFS, image string) {
	t.Helper()
	image = filepath.Join(t.TempDir(), "image")
	out, err := os.Create(image)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	list, err := WriteImage(out, entries)
	if err != nil {
		t.Fatal(err)
	}
	s.list = list.Encode()
	u, err = New("frozen:///tree", Options(list, "", "/list"), s)
	if err != nil {
		t.Fatal(err)
	}
	return u, image
}

func read(ctx context.Context, u *UFS, off, n int64) ([]byte, error) {
	info, err := u.Stat(ctx, Data)
	if err != nil {
		return nil, err
	}
	r, err := u.Open(ctx, Data, info.Version, off, n)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// device is data, for the library that reads images.
type device struct{ u *UFS }

func (d device) ReadAt(p []byte, off int64) (int, error) {
	b, err := read(context.Background(), d.u, off, int64(len(p)))
	return copy(p, b), err
}

// The image shows the tree as it was, with the bytes of its files.
func TestImage(t *testing.T) {
	s, entries, want := grow(t, 1)
	u, path := freeze(t, s, entries)
	image, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close()
	shown, err := erofs.Open(image, erofs.WithExtraDevices(device{u}))
	if err != nil {
		t.Fatal(err)
	}
	for name, data := range want {
		got, err := fs.ReadFile(shown, name)
		if err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s: %d bytes of %d, %v", name, len(got), len(data), err)
		}
	}
	count := 0
	err = fs.WalkDir(shown, ".", func(string, fs.DirEntry, error) error { count++; return nil })
	if err != nil || count != len(entries) {
		t.Errorf("%d entries of %d, %v", count, len(entries), err)
	}
	for _, e := range entries {
		if e.Path == "" {
			continue
		}
		info, err := fs.Lstat(shown, e.Path)
		if err != nil {
			t.Fatal(err)
		}
		stat := info.Sys().(*erofs.Stat)
		if info.Mode().Type() != e.Kind.Type() || info.Mode().Perm() != e.Kind.Perm() || !info.ModTime().Equal(e.Modified) || stat.UID != e.UID || stat.GID != e.GID {
			t.Errorf("%s: %v, %v, %d:%d; want %v, %v, %d:%d", e.Path, info.Mode(), info.ModTime(), stat.UID, stat.GID, e.Kind, e.Modified, e.UID, e.GID)
		}
	}
}

// Any range of data has the bytes that all of it has there.
func TestRanges(t *testing.T) {
	s, entries, _ := grow(t, 2)
	u, _ := freeze(t, s, entries)
	all, err := read(t.Context(), u, 0, u.length)
	if err != nil || int64(len(all)) != u.length {
		t.Fatalf("%d bytes of %d, %v", len(all), u.length, err)
	}
	r := rand.New(rand.NewPCG(3, 1))
	for range 200 {
		off := r.Int64N(u.length + 1)
		n := r.Int64N(min(u.length-off, 3*pieceMax) + 1)
		got, err := read(t.Context(), u, off, n)
		if err != nil || !bytes.Equal(got, all[off:off+n]) {
			t.Fatalf("%d bytes from %d: %d bytes, %v", n, off, len(got), err)
		}
	}
	info, _ := u.Stat(t.Context(), Data)
	body, err := u.Open(t.Context(), Data, info.Version, 100, 3*Block)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if err := iotest.TestReader(body, all[100:100+3*Block]); err != nil {
		t.Error(err)
	}
}

// What cannot be read is an error at its place, never other bytes.
func TestFailures(t *testing.T) {
	s, entries, _ := grow(t, 4)
	u, _ := freeze(t, s, entries)
	all, err := read(t.Context(), u, 0, u.length)
	if err != nil {
		t.Fatal(err)
	}
	list, err := Decode(s.list)
	if err != nil {
		t.Fatal(err)
	}
	s.fails[list.ids[30]] = syscall.ESTALE
	got, err := read(t.Context(), u, 0, u.length)
	if ufs.Errno(err) != syscall.ESTALE || !bytes.Equal(got, all[:list.begin(30)]) {
		t.Errorf("%d bytes before the file at %d, %v", len(got), list.begin(30), err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	info, _ := u.Stat(ctx, Data)
	body, err := u.Open(ctx, Data, info.Version, 0, u.length)
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := io.ReadAll(body); err == nil {
		t.Error("a cancelled read ended as if it had all bytes")
	}
	body.Close()

	for name, test := range map[string]struct {
		version ufs.Version
		off, n  int64
		want    syscall.Errno
	}{
		"another version": {"other", 0, 1, syscall.ESTALE},
		"no version":      {"", 0, 1, syscall.EINVAL},
		"beyond its end":  {info.Version, u.length, 1, syscall.EINVAL},
	} {
		if _, err := u.Open(t.Context(), Data, test.version, test.off, test.n); ufs.Errno(err) != test.want {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := ufs.Create(t.Context(), u, "x", 0o644); ufs.Errno(err) != syscall.EROFS {
		t.Errorf("create: %v", err)
	}
}

// A list that is lost, damaged or another state's is named, and read again by the next call.
func TestList(t *testing.T) {
	s, entries, _ := grow(t, 5)
	u, _ := freeze(t, s, entries)
	good := s.list
	other := List{}
	other.Add(1, 10)
	for name, bad := range map[string][]byte{
		"lost": nil, "cut": good[:len(good)/2], "longer": append(bytes.Clone(good), 1), "newer": []byte("goosefs frozen 2\n"), "another": other.Encode(),
	} {
		s.list = bad
		if _, err := read(t.Context(), u, 0, 1); ufs.Errno(err) != syscall.EIO {
			t.Errorf("%s: %v", name, err)
		}
	}
	s.list = good
	if _, err := read(t.Context(), u, 0, 1); err != nil {
		t.Error(err)
	}
	if _, err := New("frozen:///tree", nil, s); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a mount without options: %v", err)
	}
}

// A tree without bytes has an image, too.
func TestEmpty(t *testing.T) {
	u, _ := freeze(t, &shelf{}, []Entry{{Kind: fs.ModeDir | 0o755}, {Path: "empty", Kind: 0o644}})
	if got, err := read(t.Context(), u, 0, 0); err != nil || len(got) != 0 || u.length != 0 {
		t.Errorf("%d bytes of %d, %v", len(got), u.length, err)
	}
}
