package metastore

import (
	"bytes"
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

// flip changes a bit of some content, and not its checksum.
func (s patchScene) flip(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.treeLocked()
	defer t.close()
	content := bytes.Clone(t.get(contentKey(id)))
	content[0] ^= 1
	t.put(contentKey(id), content)
}

func TestDamagedContentIsNotRead(t *testing.T) {
	s := newPatchScene(t)
	old := s.must(PublishFile{Path: "/of format 9", ID: s.id(), Length: 3, Content: []byte("old"), Persist: true}).Inode
	s.must(RaiseFormat{Format: contentSumFormat})
	small := s.must(PublishFile{Path: "/tiny", ID: s.id(), Length: 5, Content: []byte("small"), Persist: true}).Inode
	patch := s.appending("more")
	patched := s.must(patch).Inode
	if err := s.Check(); err != nil || string(s.Content(old.ID)) != "old" || s.ContentDamaged(old.ID) || s.ContentDamaged(small.ID) || s.ContentDamaged(patched.ID) {
		t.Fatalf("intact content counts as damaged; %v", err)
	}

	s.flip(patch.ID)
	if _, err := s.Layout(patched.ID, 0); !errors.Is(err, syscall.EIO) || !s.ContentDamaged(patched.ID) || s.Check() == nil {
		t.Errorf("a damaged patch is read: %v", err)
	}
	s.flip(patch.ID)
	s.flip(small.ID)
	if s.Content(small.ID) != nil || !s.ContentDamaged(small.ID) {
		t.Error("a damaged file is read")
	}
	s.number = small.FileNumber()
	if longer := s.must(s.appending("er")).Inode; s.Content(longer.ID) != nil || !s.ContentDamaged(longer.ID) {
		t.Error("an append has given damaged bytes a valid checksum")
	}
	whole := s.appending("all new")
	whole.Cut, whole.Base = new(int64(0)), s.at("/tiny").Inode.Revision
	if got := s.Content(s.must(whole).Inode.ID); string(got) != "all new" {
		t.Errorf("the file is %q after a rewrite", got)
	}
}

func TestDamagedHeldContentIsFound(t *testing.T) {
	s := newObjectScene(t)
	put := PutObject{Header: Header{Wait: true}, Path: "/d/new", ID: s.id(), Length: 12, Content: []byte("balance=1000"), IfAbsent: true, Persist: true}
	r, _ := s.Record(s.must(put).Held)
	stored := encodeRecord(r)
	if decodeRecord(r.Seq, stored).HeldDamaged() || !decodeRecord(r.Seq, bytes.Replace(stored, []byte("=1000"), []byte("=9000"), 1)).HeldDamaged() {
		t.Errorf("the checksum %x does not tell damage", r.HeldSum)
	}
}
