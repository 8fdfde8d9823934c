package draft

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

// Another host's truncation takes away only what mappings wrote. A write call counts as made after it, also in a mapped page.
func TestTruncationSparesWriteCalls(t *testing.T) {
	f := New(nil, Options{Dir: t.TempDir()}).Open(client.Info{ID: 1, Number: 1, Length: 100})
	_, before := f.WriteAt(make([]byte, 5), 30)
	defer f.data.Close()
	mapped := errors.Join(f.WriteInside(make([]byte, 200), 0), f.WriteInside(make([]byte, 50), 10))
	_, after := f.WriteAt(make([]byte, 5), 60)
	if err := errors.Join(before, mapped, after); err != nil || f.Info().Length != 100 {
		t.Fatalf("the file has %d bytes; %v", f.Info().Length, err)
	}
	f.Observe(client.Info{ID: 2, Number: 1, Revision: 1, Length: 20})
	if want := (extent.Spans{{From: 0, To: 20}, {From: 30, To: 35}, {From: 60, To: 65}}); !slices.Equal(f.Written, want) || f.Info().Length != 65 || f.Cuts() == 0 {
		t.Errorf("written are %v of %d bytes, after %d cuts", f.Written, f.Info().Length, f.Cuts())
	}
}

// holes is an open file of zeros, which needs no cluster to be read.
func holes(t *testing.T, length int64) *File {
	t.Helper()
	f := resumed(t, t.TempDir()).Open(client.Info{ID: 1, Number: 1})
	t.Cleanup(f.Close)
	if err := f.Extend(length); err != nil {
		t.Fatal(err)
	}
	f.MayBeMapped(false)
	return f
}

// resumed are the files of a new process of the mount.
func resumed(t *testing.T, dir string) *Files {
	t.Helper()
	x := New(nil, Options{})
	if err := x.Resume(dir, map[int64]bool{1: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.journal.close() })
	return x
}

// Whenever its pages become shared, and whenever the mount's process is killed, a file is left with just the bytes that calls have written and
// mappings have changed.
func TestOnlyChangesOfSharedPagesCount(t *testing.T) {
	for seed := range uint64(60) {
		random, length := rand.New(rand.NewPCG(seed, 0)), 3*pageSize()-100
		f, pages := holes(t, length), make([]byte, length)
		var want extent.Spans
		var err error
		sharedAt, killedAt := random.IntN(10), random.IntN(20)
		for step := range 10 {
			if step == killedAt {
				f = resumed(t, f.files.opts.Dir).Number(1)
				t.Cleanup(f.Close)
			}
			if step == sharedAt || step == killedAt && step > sharedAt { // a new process hears of the next patch
				_, shared := f.files.SharePages(client.Demand{File: 1, Writes: []client.Span{{From: 1, To: length}}})
				err = errors.Join(err, f.Separate(t.Context(), shared))
			}
			from := random.Int64N(length)
			to := min(length, from+1+random.Int64N(2000))
			want = want.Add(from, to)
			copy(pages[from:to], bytes.Repeat([]byte{byte(step + 1)}, int(to-from)))
			if page := (extent.Spans{{From: from, To: to}}).Widened(pageSize())[0]; random.IntN(3) > 0 {
				err = errors.Join(err, f.WriteInside(pages[page.From:min(page.To, length)], page.From))
			} else {
				clear(pages[from : from+(to-from)/2]) // what a call writes counts, also if it was there
				_, failed := f.WriteAt(pages[from:to], from)
				err = errors.Join(err, failed)
			}
		}
		f = resumed(t, f.files.opts.Dir).Number(1)
		t.Cleanup(f.Close)
		got := make([]byte, length)
		if _, unread := f.ReadAt(t.Context(), got, 0); errors.Join(err, unread) != nil || !bytes.Equal(got, pages) {
			t.Fatalf("seed %d: the file has other bytes than were written; %v", seed, errors.Join(err, unread))
		}
		if f.dropUnchanged(); !slices.Equal(f.Written, want) || f.Unchanged != nil {
			t.Fatalf("seed %d: written are %v, want %v", seed, f.Written, want)
		}
	}
}

// A column has too many spans for a patch, so its marks stay.
func TestColumnStaysMarked(t *testing.T) {
	column := bytes.Repeat([]byte{0, 1}, 2*mostSpans)
	f := holes(t, int64(len(column)))
	f.files.SharePages(client.Demand{File: 1, Writes: []client.Span{{To: int64(len(column))}}})
	if err := f.WriteInside(column, 0); err != nil {
		t.Fatal(err)
	}
	f.dropUnchanged()
	f.Unchanged.restore(column, bytes.Repeat([]byte{7}, len(column)), 0)
	if len(f.Written) != 1 || !bytes.Equal(column, bytes.Repeat([]byte{7, 1}, 2*mostSpans)) {
		t.Errorf("%d spans are written, and over another version they read %v…", len(f.Written), column[:8])
	}
}

// Copies of pages take room only while those are shared, and a page that is read later leaves no outdated copy.
func TestCopiesExpire(t *testing.T) {
	page := pageSize()
	f := holes(t, 3*page)
	share := func(n int64) {
		f.files.SharePages(client.Demand{File: 1, Writes: []client.Span{{From: n * page, To: n*page + 1}}})
	}
	has := func(want ...extent.Span) {
		t.Helper()
		if !slices.Equal(f.given.have, want) || (f.given.copies == nil) != (len(want) == 0) {
			t.Fatalf("the copies are of %v, want %v", f.given.have, want)
		}
	}
	share(0)
	share(2)
	f.files.shared.age()
	share(1)
	f.Gave(bytes.Repeat([]byte{1}, int(2*page)), 0, int(3*page))
	has(extent.Span{To: 3 * page})
	f.files.shared.age()
	f.Gave(nil, 0, int(page))
	has(extent.Span{From: page, To: 3 * page})
	f.forgetGiven()
	has(extent.Span{From: page, To: 2 * page})
	was := make([]byte, 2)
	if err := f.lastGiven(t.Context(), was, 2*page-1); err != nil || !bytes.Equal(was, []byte{1, 0}) {
		t.Errorf("the kernel was given %v; %v", was, err)
	}
	f.files.shared.age()
	f.forgetGiven()
	has()
}

// Only pages that the kernel may have are copied.
func TestCopiesAreOfCachedPages(t *testing.T) {
	page := pageSize()
	f := holes(t, 4*page)
	copies := func(want ...extent.Span) {
		t.Helper()
		if err := f.CopyPages(t.Context(), []client.Span{{To: 100 * page}}); err != nil || !slices.Equal(f.given.have, want) {
			t.Fatalf("the copies are of %v, want %v; %v", f.given.have, want, err)
		}
	}
	f.Gave(nil, 0, int(page))
	if _, err := f.WriteAt([]byte{1}, 2*page+1); err != nil {
		t.Fatal(err)
	}
	copies(extent.Span{To: page}, extent.Span{From: 2 * page, To: 3 * page})
	f.MayBeMapped(true)
	copies(extent.Span{To: 4 * page})
}

func TestCopiesNeedTheirFolder(t *testing.T) {
	f := holes(t, 100)
	f.Gave(nil, 0, 100)
	f.files.opts.Dir += "/gone"
	if err := f.CopyPages(t.Context(), []client.Span{{To: pageSize()}}); !errors.Is(err, syscall.ENOENT) || len(f.given.have) > 0 {
		t.Errorf("copies of %v; %v", f.given.have, err)
	}
}

func TestSharedPagesAreBounded(t *testing.T) {
	var s sharedPages
	for i := range int64(2 * mostShared) {
		s.add(1, extent.Spans{{From: 2 * i, To: 2*i + 1}})
	}
	if all := s.within(1, 0, noEnd); len(all) > mostShared || all.Bytes() < 2*mostShared || all.End() != 4*mostShared-1 {
		t.Errorf("%d spans have %d bytes, up to %d", len(all), all.Bytes(), all.End())
	}
}
