package metastore

import (
	"errors"
	"path"
	"testing"

	"goosefs/internal/extent"
)

// uploadScene has an early upload of d/f, which is a new file unless it is d/old.
type uploadScene struct {
	*logScene
	number int64
	seq    uint64
}

func newUploadScene(t *testing.T, name string) *uploadScene {
	s := &uploadScene{logScene: newLogScene(t)}
	s.must(RaiseFormat{Format: Format})
	s.run("write " + name)
	s.number = s.at("/" + name).Inode.FileNumber()
	s.seq = uint64(s.must(BeginUpload{Early: s.number, Name: name, Token: "early", Upload: "u", Follows: true}).Reserved)
	return s
}

func (s *uploadScene) pin() { s.must(Advance{Steps: []Step{{Seq: s.seq, Kind: Pin, Token: "early"}}}) }

func (s *uploadScene) binding() Binding {
	r, _ := s.Record(s.seq)
	return r.Binding
}

// patch publishes the file. With a receipt its bytes are only in the upload.
func (s *uploadScene) patch(receipt string) *Result {
	const size = 2 * OwnBytes
	h := s.h
	h.Wait = receipt != ""
	return s.must(PatchFile{
		Header: h, Number: s.number, ID: s.next, Size: size, Writes: extent.Spans{{To: size}}, Persist: true, ModTime: 7,
		Early: EarlyParts{Seq: s.seq, Written: 7, KeepsName: true, Receipt: receipt},
	})
}

func TestWhatDisplacesAnUpload(t *testing.T) {
	for _, c := range []struct {
		name, before string
		command      command
		displaces    bool
	}{
		{"d/f", "", Rename{Src: "/d/f", Dst: "/g"}, false},
		{"d/f", "", Rename{Src: "/d", Dst: "/e"}, false},
		{"d/f", "", PublishFile{Path: "/d/g"}, false},
		{"d/f", "mv d e", CreateDirectory{Path: "/d"}, false},
		{"d/f", "mv d e", Rename{Src: "/e", Dst: "/d"}, false},
		{"d/f", "mv d/f g", Rename{Src: "/g", Dst: "/d/f"}, false},
		{"d/f", "mv d e; mkdir x", Rename{Src: "/x", Dst: "/d"}, false},
		{"d/f", "mv d/f g", Delete{Path: "/d", Recursive: true}, false},
		{"d/f", "mv d/f g", PublishFile{Path: "/d/f"}, true},
		{"d/f", "mv d/f g", CreateDirectory{Path: "/d/f"}, true},
		{"d/f", "mv d/f g", CreateSymlink{Path: "/d/f", Target: "x"}, true},
		{"d/f", "mv d/f g", Rename{Src: "/old", Dst: "/d/f"}, true},
		{"d/f", "mv d e", PublishFile{Path: "/d"}, true},
		{"d/f", "mv d e; mkdir x; put x/f", Rename{Src: "/x", Dst: "/d"}, true},
		{"d/f", "", Link{Path: "/l"}, true},
		{"d/old", "", Rename{Src: "/d/old", Dst: "/g"}, true},
		{"d/old", "", Rename{Src: "/d", Dst: "/e"}, true},
	} {
		for _, pinned := range []bool{false, true} {
			s := newUploadScene(t, c.name)
			if link, is := c.command.(Link); is {
				link.Number = s.number
				c.command = link
			}
			if pinned {
				s.pin()
			}
			if c.before != "" {
				s.run(c.before)
			}
			err, _ := s.try(c.command).(error)
			_, waits := errors.AsType[*HeldError](err)
			s.pin()
			if displaced := s.binding() == Displaced; waits != (c.displaces && pinned) || displaced != (c.displaces && !pinned) {
				t.Errorf("%s; %+v, pinned %t: it waits: %t, the binding is %d", c.before, c.command, pinned, waits, s.binding())
			}
		}
	}
}

func TestRenamedUploadIsCompletedUnderItsKey(t *testing.T) {
	for _, c := range []struct{ before, receipt, want string }{
		{"mv d/f old", "", "upload d/f, put d/f, [move old@v0 from d/f]"},
		{"mv d/f old", "r", "move old@v0 from d/f@v1"},
		{"mv d e; settle e e0; settle e e0", "r", "move e/f from d/f@v1, [remove d]"},
		{"mv d/f g; put d/f", "", "upload d/f, put d/f, put g"},
	} {
		s := newUploadScene(t, "d/f")
		s.run(c.before)
		if held := s.patch(c.receipt).Held; held != 0 {
			f, _ := s.File(s.number)
			if _, waits := s.try(Rename{Src: f.Path, Dst: path.Dir(f.Path) + "/other"}).(*HeldError); !waits {
				t.Errorf("%s: the file is renamed during its completion", c.before)
			}
			r, _ := s.Record(held)
			s.must(Advance{Steps: []Step{{Seq: held, Kind: Settle, Token: r.Token, Version: "v1"}}})
			if attributes, _ := s.Record(held); attributes != nil { // the upload was begun without the mode
				s.run("settle d/f v1")
			}
		}
		if got := s.String(); got != c.want {
			t.Errorf("%s: %s, want %s", c.before, got, c.want)
		}
	}
}

func TestRetiredIDIsNotPublished(t *testing.T) {
	s := newLogScene(t)
	if removed := s.must(RetireID{ID: s.next}).Removed; len(removed) != 1 || s.Reserved(s.next) {
		t.Errorf("removed %v; reserved: %t", removed, s.Reserved(s.next))
	}
	if removed := s.must(RetireID{ID: s.at("/old").Inode.ID}).Removed; len(removed) > 0 {
		t.Errorf("removed the file %v", removed)
	}
}
