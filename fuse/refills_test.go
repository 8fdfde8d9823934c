package fuse

import (
	"os"
	"testing"
)

func TestRefills(t *testing.T) {
	var r refills
	page := int64(os.Getpagesize())
	if r.reading(0, page); r.written(0, 1) {
		t.Error("a write has a page dropped though the mount has dropped none")
	}
	r.dropping(0)
	r.reading(0, 3*page)
	if r.written(3*page, 4*page) || !r.written(page+1, page+2) || r.written(page, 2*page) || !r.written(0, 1) {
		t.Error("a page is not dropped once for each read of it")
	}
	if r.dropping(0); r.written(2*page, 3*page) {
		t.Error("a page is dropped twice")
	}
	for i := range int64(2 * refillsMax) {
		r.reading(2*i*page, (2*i+1)*page)
	}
	if len(r.read) > refillsMax || !r.written(2*page, 3*page) {
		t.Errorf("of many reads %d ranges are kept, or one is forgotten", len(r.read))
	}
}
