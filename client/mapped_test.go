package client

import (
	"slices"
	"testing"
)

// A reader who jumps about and comes back gets all blocks, one who takes a little of each gets few.
func TestJumps(t *testing.T) {
	for _, c := range []struct {
		name   string
		blocks []int64 // that are read, each at another place
		want   []int64 // that are fetched, of 12
	}{
		{"a few jumps", []int64{5, 2}, nil},
		{"a mapped file", []int64{7, 2, 10, 2, 11, 10, 11}, []int64{10, 11, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9}},
		{"a little of each", []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, []int64{2, 3, 4, 5}},
		{"and then again", []int64{0, 1, 2, 3, 4, 5, 6, 7, 4, 8, 9, 10, 11}, []int64{2, 3, 4, 5, 6, 7, 8, 9}},
	} {
		var j jumps
		var got []int64
		for i, block := range c.blocks {
			for range 2 { // as a read is told again that is tried in another way
				got = append(got, j.note(int64(i+1)<<20, block, 12)...)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: fetched are %v, want %v", c.name, got, c.want)
		}
	}
}

// Reads of a sequence that overtake each other are no jumps: all of the file would be fetched at once.
func TestOvertakenReadIsNoJump(t *testing.T) {
	w := newWindow(1000*pageSize, 16*pageSize)
	for _, page := range []int64{0, 1, 3, 2, 4, 6, 5, 5, 6, 7, 500} {
		if w.read(page*pageSize, pageSize); w.jumped() != (page == 500) {
			t.Errorf("page %d is a jump: %t", page, w.jumped())
		}
	}
}

func TestColumnsAreNoMapping(t *testing.T) {
	var j jumps
	for _, page := range []int64{5, 5, 21, 20, 40, 60, 80} {
		if !j.onward(page * pageSize) {
			t.Fatalf("page %d is a jump back", page)
		}
	}
	if j.onward(7*pageSize) || len(j.note(7*pageSize, 0, 12)) != blocksAtFirst || j.onward(100*pageSize) {
		t.Error("a reader who has jumped back gets no blocks")
	}
}
