package client

import (
	"slices"
	"testing"
	"time"
)

// Files that are read share what may be fetched ahead. One that was given up in the middle loses its share when others need it.
func TestSharedAhead(t *testing.T) {
	s := sharedAhead{most: 20}
	a, b, small := &File{}, &File{}, &File{}
	begin := time.Unix(1, 0)
	for _, c := range []struct {
		who   *File
		held  int64
		at    time.Duration
		ahead int64
		idle  []*File
	}{
		{a, 0, 0, 18, nil},
		{a, 20, 100 * time.Millisecond, 18, nil},
		{small, 1, 150 * time.Millisecond, 18, nil}, // it has nothing ahead, and takes nobody's share
		{b, 0, 200 * time.Millisecond, 18, nil},
		{b, 15, 300 * time.Millisecond, 8, nil}, // too many, but both are read
		{a, 10, 400 * time.Millisecond, 8, nil},
		{b, 20, 2 * time.Second, 18, []*File{small, a}},
		{a, 0, 3 * time.Second, 18, nil},
	} {
		ahead, idle := s.read(c.who, c.held, begin.Add(c.at))
		if ahead != c.ahead || !slices.Equal(idle, c.idle) {
			t.Errorf("after %s: %d pages ahead, want %d; %d files are idle, want %d", c.at, ahead, c.ahead, len(idle), len(c.idle))
		}
	}
	for _, x := range []*File{a, b, small} {
		s.remove(x)
	}
	if s.mu.held != 0 || s.mu.order.Len() != 0 || len(s.mu.files) != 0 {
		t.Errorf("%d pages of %d files are left", s.mu.held, s.mu.order.Len())
	}
}

// With hardly any room for what is ahead, readers get their bytes all the same.
func TestReadWithLittleAhead(t *testing.T) {
	const size = 12 * pageSize
	p := newPlay(t, 1, 1)
	f := p.client(func(c *Config) { c.ReadAheadTotal = 4 * pageSize })
	data, first := p.file(f, size)
	second := f.OpenInfo(first.Info())
	defer second.Close()
	for off := int64(0); off < size; off += pageSize / 2 {
		for _, x := range []*File{first, second} {
			mustRead(t, x, data, off, pageSize/2)
			x.mu.Lock()
			if n := len(x.mu.pages); n > 6 {
				t.Errorf("%d pages at %d", n, off)
			}
			x.mu.Unlock()
		}
	}
	first.dropPages()
	mustRead(t, first, data, size/2, pageSize)
}

// A file that is read once and stays open keeps a page. That counts, or many such files would take any amount of memory.
func TestPageOfASingleReadCounts(t *testing.T) {
	p := newPlay(t, 1, 1)
	f := p.client(func(c *Config) { c.ReadAheadTotal = pageSize })
	data, x := p.file(f, pageSize)
	mustRead(t, x, data, 0, 100)
	if _, idle := f.ahead.read(&File{}, 1, time.Now().Add(time.Minute)); !slices.Contains(idle, x) {
		t.Error("the file keeps its page when another one needs the room")
	}
}
