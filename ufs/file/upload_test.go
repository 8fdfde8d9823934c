package file

import (
	"bytes"
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// sparse is a file of 6 MiB with two runs of data, and an upload that is to replace it.
type sparse struct {
	*filler
	old  ufs.Object
	path string
	data []byte
}

func startSparse(t *testing.T) sparse {
	dir := t.TempDir()
	s := sparse{path: dir + "/f", data: make([]byte, 6<<20)}
	file, err := os.Create(s.path)
	succeed(t, err)
	defer file.Close()
	for _, off := range []int64{1 << 20, 4<<20 + 5} {
		run := s.data[off : off+100_000]
		copy(run, ufstest.Bytes(len(run)))
		_, err = file.WriteAt(run, off)
		succeed(t, err)
	}
	succeed(t, file.Truncate(int64(len(s.data))))
	u, err := New(dir, Options{})
	succeed(t, err)
	t.Cleanup(func() { u.Close() })
	info, err := u.Stat(t.Context(), "f")
	succeed(t, err)
	s.old = ufs.Object{Name: "f", Version: info.Version}
	upload, err := u.Begin(t.Context(), ufstest.Draft("f", info.Version))
	succeed(t, err)
	w, err := u.Fill(t.Context(), "f", upload)
	succeed(t, err)
	t.Cleanup(w.Abort)
	s.filler = w.(*filler)
	return s
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func roomOf(t *testing.T, path string) int64 {
	var s unix.Stat_t
	succeed(t, unix.Stat(path, &s))
	return s.Blocks * 512
}

// onCopy has act called before each copy in the kernel. Its error is that of the copy.
func (s sparse) onCopy(act func() error) {
	s.copyRange = func(from int, fromOff *int64, to int, toOff *int64, n, flags int) (int, error) {
		if err := act(); err != nil {
			return -1, err
		}
		return unix.CopyFileRange(from, fromOff, to, toOff, min(n, 30_000), flags)
	}
}

func TestSpliceKeepsHoles(t *testing.T) {
	for name, test := range map[string]struct {
		setUp func(sparse)
		most  int64 // of room, beyond that of the source
	}{
		"as it is":        {func(sparse) {}, 1 << 19},
		"short copies":    {func(s sparse) { s.onCopy(func() error { return nil }) }, 1 << 19},
		"no copies":       {func(s sparse) { s.onCopy(func() error { return unix.EXDEV }) }, 1 << 19},
		"holes not shown": {func(s sparse) { s.seek = func(int, int64, int) (int64, error) { return -1, unix.EINVAL } }, 7 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSparse(t)
			test.setUp(s)
			succeed(t, s.Splice(t.Context(), s.old, 7, 1<<20))
			_, err := s.Write([]byte("new"))
			succeed(t, err)
			succeed(t, s.Splice(t.Context(), s.old, 1<<20+10, 5<<20-10))
			succeed(t, s.Skip(8<<20))
			_, err = s.Finish(t.Context())
			succeed(t, err)
			want := bytes.Join([][]byte{s.data[7 : 1<<20+7], []byte("new"), s.data[1<<20+10:], make([]byte, 8<<20)}, nil)
			if got, err := os.ReadFile(s.file.Name()); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%d bytes, and not the %d that were appended: %v", len(got), len(want), err)
			}
			if old, room := roomOf(t, s.path), roomOf(t, s.file.Name()); old < 1<<20 && room > old+test.most {
				t.Errorf("the file takes %d bytes, its source %d", room, old)
			}
		})
	}
}

func TestSpliceOfAFileThatChanges(t *testing.T) {
	for name, act := range map[string]func(path string) error{
		"cut short": func(path string) error { return os.Truncate(path, 10) },
		"written in place": func(path string) error {
			// The time is set, because the file system's clock may not have moved.
			return errors.Join(os.WriteFile(path, make([]byte, 6<<20), 0), os.Chtimes(path, time.Time{}, time.Unix(1e9, 0)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSparse(t)
			s.onCopy(func() error { succeed(t, act(s.path)); return nil })
			ufstest.WantErrno(t, s.Splice(t.Context(), s.old, 1<<20, 50_000), syscall.ESTALE)
		})
	}
}

func TestSpliceEndsWithItsContext(t *testing.T) {
	s := startSparse(t)
	ctx, cancel := context.WithCancel(t.Context())
	s.onCopy(func() error { cancel(); return nil })
	if err := s.Splice(ctx, s.old, 0, 6<<20); !errors.Is(err, context.Canceled) {
		t.Errorf("Splice goes on after its end: %v", err)
	}
}

// NFS refuses to write a file that another host has removed.
func TestSpliceIntoAnUploadThatIsGone(t *testing.T) {
	s := startSparse(t)
	succeed(t, s.holdBack(s.explain("write", syscall.ESTALE)))
	_, err := s.Finish(t.Context())
	ufstest.WantErrno(t, err, syscall.ENOENT)
}
