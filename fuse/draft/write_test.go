package draft

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

func wantBytes(t *testing.T, f *File, want []byte) {
	t.Helper()
	got := make([]byte, f.Info().Length)
	if _, err := f.ReadAt(t.Context(), got, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file has %d other bytes; %v", len(got), err)
	}
}

func TestChangeThatTheJournalRefusesChangesNothing(t *testing.T) {
	for name, change := range map[string]func(*File) error{
		"append":    func(f *File) error { _, err := f.Append([]byte("more"), 7); return err },
		"overwrite": func(f *File) error { _, err := f.WriteAt([]byte("other bytes"), 2); return err },
		"mapping":   func(f *File) error { return f.WriteInside([]byte("MAP"), 1) },
		"shorten":   func(f *File) error { return f.Truncate(2) },
		"empty":     func(f *File) error { return f.Truncate(0) },
		"extend":    func(f *File) error { return f.Extend(100) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			x := resumed(t, dir)
			f := x.Open(client.Info{ID: 1, Number: 1})
			_, err := f.WriteAt([]byte("before"), 0)
			must(t, err)
			before, journal := f.Info(), x.journal.file
			x.journal.file, err = os.Open(x.journal.path)
			must(t, err)
			if err := change(f); !errors.Is(err, syscall.EBADF) || !f.Info().Modified.Equal(before.Modified) || f.Anew || f.appended != 0 {
				t.Errorf("the file is %+v after %v", f.changes, err)
			}
			must(t, x.journal.file.Close())
			x.journal.file = journal
			wantBytes(t, f, []byte("before"))
			wantBytes(t, resumed(t, dir).Number(1), []byte("before"))
		})
	}
}

func TestWriteThatFitsInPartChangesNothing(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("small", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	f, before := New(nil, Options{Dir: dir}).Open(client.Info{ID: 1, Number: 1}), bytes.Repeat([]byte("a"), 10_000)
	_, err := f.WriteAt(before, 0)
	must(t, err)
	defer f.data.Close()
	f.mu.Lock()
	err = f.commit(make([]byte, 100_000), entry{Written: &client.Span{From: 5000, To: 105_000}})
	f.mu.Unlock()
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	wantBytes(t, f, before)
}

func TestWriteThatCannotBeUndoneFailsAllReads(t *testing.T) {
	f := resumed(t, t.TempDir()).Open(client.Info{ID: 1, Number: 1})
	_, err := f.WriteAt([]byte("torn"), 0)
	must(t, err)
	s := f.data.segments[0]
	must(t, s.file.Close())
	s.file, err = os.Open(f.data.nameOf(0))
	must(t, err)
	defer f.data.Close()
	f.data.restore(overwritten{0: []byte("torn")})
	wantBytes(t, f, []byte("torn"))
	f.data.restore(overwritten{0: []byte("good")})
	if _, err := f.ReadAt(t.Context(), make([]byte, 4), 0); !errors.Is(err, syscall.EIO) {
		t.Error(err)
	}
}

func TestPieceEnd(t *testing.T) {
	c := changes{Written: extent.Spans{{From: 0, To: 10}, {From: 20, To: 30}}, SentTo: 5}
	for size, want := range map[int64]int64{3: 8, 5: 20, 6: 21, 15: noEnd, 99: noEnd} {
		if got := c.pieceEnd(size); got != want {
			t.Errorf("%d bytes end at %d, want %d", size, got, want)
		}
	}
	c = changes{}
	const record = 3 * recordsEvery
	for at := int64(0); at < 3*record; at += record {
		c.write(extent.Span{From: at, To: at + record}, at, true)
	}
	for size, want := range map[int64]int64{1: record, record + 1: record, 2*record + 1: 2 * record, 3 * record: noEnd} {
		if got := c.pieceEnd(size); got != want {
			t.Errorf("%d appended bytes end at %d, want %d", size, got, want)
		}
	}
	if c = c.rest(2 * record); c.pieceEnd(1) != noEnd {
		t.Errorf("the last record is split at %d", c.pieceEnd(1))
	}
	c = changes{}
	for i := range int64(2 * mostSpans) {
		c.Written = c.Written.Add(2*i, 2*i+1)
	}
	if got := c.pieceEnd(1 << 20); got != 2*mostSpans {
		t.Errorf("a piece of many spans ends at %d", got)
	}
}

// A truncation that the masters have applied is in nobody's way, though its answer has not come.
func TestAppliedTruncationNeedsNoAnswer(t *testing.T) {
	f := New(nil, Options{Dir: t.TempDir()}).Open(client.Info{ID: 1, Number: 1, Length: 100})
	if err := f.Truncate(0); err != nil {
		t.Fatal(err)
	}
	f.turn, f.doubt = &turn{}, &doubt{Patch: client.Patch{Bytes: client.NewBytes{ID: 7}}}
	inTheWay := func(applied int64) bool {
		declined, _ := f.Yield(t.Context(), client.Demand{Growth: true, Timed: true, Applied: []int64{applied}})
		return declined
	}
	if !inTheWay(6) || inTheWay(7) {
		t.Errorf("in the way after another patch: %v, after its own: %v", inTheWay(6), inTheWay(7))
	}
	if f.Written = f.Written.Add(0, 10); !inTheWay(7) {
		t.Error("bytes that the patch lacks are passed over")
	}
}
