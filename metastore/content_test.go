package metastore

import (
	"errors"
	"syscall"
	"testing"
)

// The bytes of a small file are kept, also over a restart, exactly as long as nothing else has them.
func TestContent(t *testing.T) {
	dir, index := t.TempDir(), uint64(0)
	s := open(t, dir)
	try := func(c command) any {
		index++
		return s.Apply(index, [][]byte{encode(c)})[0]
	}
	apply := func(c command) *Result {
		t.Helper()
		r, ok := try(c).(*Result)
		if !ok {
			t.Fatalf("%#v failed", c)
		}
		return r
	}
	apply(AddMount{Path: "/", UFS: "mem://root"})
	apply(CreateDirectory{Path: "/d"})
	next, ids := apply(ReserveIDs{}).Reserved, make(map[string]int64)
	for _, p := range []string{"/moved", "/overwritten", "/persisted", "/replaced", "/removed", "/d/below"} {
		ids[p], next = next, NextReserved(next)
		apply(PublishFile{Path: p, ID: ids[p], Length: int64(len(p)), Content: []byte(p), Persist: true})
	}
	for _, c := range []PublishFile{{Length: 2, Content: []byte("x")}, {Length: MaxContent + 1, Content: make([]byte, MaxContent+1)}} {
		c.Path, c.ID = "/wrong", next
		if err, _ := try(c).(error); !errors.Is(err, syscall.EINVAL) {
			t.Errorf("%d bytes for a file of %d: %v", len(c.Content), c.Length, err)
		}
	}
	apply(Rename{Src: "/moved", Dst: "/overwritten", Replace: true})
	apply(SetAttribute{Path: "/overwritten", Mode: new(uint32(0o600))})
	apply(SetAttribute{Path: "/persisted", Persistence: new(Persisted)})
	apply(PublishFile{Path: "/replaced", Replaces: ids["/replaced"]})
	apply(Delete{Path: "/removed"})
	apply(Delete{Path: "/d", Recursive: true})
	for _, when := range []string{"at first", "after a restart"} {
		for p, id := range ids {
			if got := s.Content(id); p == "/moved" && string(got) != p || p != "/moved" && got != nil {
				t.Errorf("%s, the content of %s is %q", when, p, got)
			}
		}
		if _, err := s.Unfinished(t.Context()); err != nil || s.ContentBytes() != int64(len("/moved")) {
			t.Errorf("%s, %d bytes are counted; %v", when, s.ContentBytes(), err)
		}
		if err := errors.Join(s.Check(), s.Close()); err != nil {
			t.Fatal(err)
		}
		s = open(t, dir)
	}
}
