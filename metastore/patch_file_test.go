package metastore

import (
	"errors"
	"syscall"
	"testing"

	"goosefs/internal/extent"
)

const large = 4 * OwnBytes

// patchScene has the file /large in its UFS.
type patchScene struct {
	*logScene
	number int64
}

func newPatchScene(t *testing.T) patchScene {
	s := newLogScene(t)
	s.must(RaiseFormat{Format: filesFormat})
	s.must(LoadEntries{Dir: "/", DirID: RootID, Entries: []Entry{{Name: "large", Length: large, Version: "l0"}}})
	return patchScene{s, s.at("/large").Inode.ID}
}

func (s patchScene) id() int64 {
	id := s.next
	s.next = NextReserved(id)
	return id
}

func (s patchScene) appending(text string) PatchFile {
	return PatchFile{Number: s.number, ID: s.id(), Size: int64(len(text)), Content: []byte(text), Persist: true}
}

func (s patchScene) step(name string, kind StepKind, version string) *Result {
	return s.must(Advance{Steps: []Step{{Seq: s.first(name).Seq, Kind: kind, Token: "t", Version: version}}})
}

// A version takes its unchanged bytes from the object that its put replaces, and from the next object once an earlier put is over.
func TestPatchesFollowTheStore(t *testing.T) {
	s := newPatchScene(t)
	first := s.must(s.appending("one")).Inode
	if u, _ := s.Unnamed(s.number); first.FileNumber() != s.number || first.Length != large+3 || u.Name != "large" || u.Version != "l0" {
		t.Fatalf("the version is %+v, and its base %+v", first, u)
	}
	s.step("large", Claim, "")
	second := s.must(s.appending("two")).Inode
	s.step("large", Settle, "l1")
	l, err := s.Layout(second.ID, 0)
	if err != nil || len(l.Pieces) != 2 || l.Pieces[0].Extent != (extent.Extent{Length: large + 3, Source: first.ID}) || string(l.Pieces[1].Content) != "two" {
		t.Fatalf("the second version is %+v, %v", l, err)
	}
	if u, _ := s.Unnamed(first.ID); u.Version != "l1" || s.Check() != nil {
		t.Fatalf("its base is %+v; %v", u, s.Check())
	}
	s.step("large", Claim, "")
	if freed := s.step("large", Settle, "l2").Removed; len(freed) != 2 || s.at("/large").Inode.Patched || s.ContentBytes() != 0 {
		t.Errorf("the last put frees %v, and leaves %d bytes", freed, s.ContentBytes())
	}
}

func TestRefusedPatches(t *testing.T) {
	s := newPatchScene(t)
	used := s.appending("edit")
	used.Writes = extent.Spans{{To: 4}}
	s.must(used)
	for want, change := range map[syscall.Errno]func(*PatchFile){
		syscall.EAGAIN:  func(c *PatchFile) { c.ID = used.ID },
		syscall.ENOENT:  func(c *PatchFile) { c.Number = s.id() },
		syscall.EISDIR:  func(c *PatchFile) { c.Number = RootID },
		syscall.EINVAL:  func(c *PatchFile) { c.Writes = extent.Spans{{To: 5}} },
		syscall.ESTALE:  func(c *PatchFile) { c.Same, c.Writes = true, extent.Spans{{To: 4}} },
		syscall.ENODATA: func(c *PatchFile) { c.Number = s.at("/old").Inode.ID },
	} {
		c := s.appending("more")
		change(&c)
		if err, _ := s.try(c).(error); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", c, err, want)
		}
	}
}

// A file that is open keeps its bytes without a name, and the removal of its object has to wait for them.
func TestRetainedFile(t *testing.T) {
	s := newPatchScene(t)
	s.must(s.appending("one"))
	if freed := s.must(Delete{Path: "/large", Retention: Retention{Retain: true}}).Removed; len(freed) > 0 || s.Check() != nil {
		t.Fatalf("the removal frees %v; %v", freed, s.Check())
	}
	f, err := s.File(s.number)
	needed := s.Endangered(s.first("large"))
	if err != nil || !f.Gone || f.Path != "/large" || len(needed) != 1 || needed[0].Stored[0].ID != s.number {
		t.Fatalf("the file is %+v, %v; its removal endangers %+v", f, err, needed)
	}
	if err, _ := s.try(s.appending("two")).(error); !errors.Is(err, syscall.EIDRM) {
		t.Errorf("a patch of it: %v", err)
	}
	if freed := s.must(Release{Files: []int64{s.number}}).Removed; len(freed) != 3 || len(s.Endangered(s.first("large"))) > 0 {
		t.Errorf("its release frees %v", freed)
	}
}

// A change goes to all names of a file, and each gets a put.
func TestLinksChangeTogether(t *testing.T) {
	s := newPatchScene(t)
	s.must(Link{Number: s.number, Path: "/d/other", ID: s.id(), Persist: true})
	s.must(s.appending("one"))
	s.must(SetAttribute{Path: "/d/other", Mode: new(uint32(0o600))})
	for _, name := range []string{"large", "d/other"} {
		if n := s.at("/" + name).Inode; n.Length != large+3 || n.Mode != 0o600 || n.Number != s.number || s.Links(n) != 2 || s.first(name).File != n.ID {
			t.Errorf("%s is %+v", name, n)
		}
	}
	s.must(AddMount{Path: "/m", UFS: "mem://m"})
	for want, c := range map[syscall.Errno]Link{
		syscall.ESTALE: {Number: s.number, Path: "/third"},
		syscall.EXDEV:  {Number: s.number, Path: "/m/third"},
		syscall.EEXIST: {Number: s.number, Path: "/old"},
		syscall.EPERM:  {Number: RootID, Path: "/third"},
	} {
		if err, _ := s.try(c).(error); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", c, err, want)
		}
	}
}

func TestLateCut(t *testing.T) {
	for _, c := range []struct {
		what           string
		now            History
		wasEmpty, want bool
	}{
		{"nobody else has written", History{Revision: 3}, true, true},
		{"the old bytes are still there", History{Revision: 4, Emptied: 2}, false, true},
		{"another has written to an empty file", History{Revision: 4}, true, false},
		{"another has emptied it too", History{Revision: 4, Emptied: 4, Rewritten: 4}, false, false},
	} {
		if got := c.now.cuts(3, c.wasEmpty); got != c.want {
			t.Errorf("%s: cut is %t", c.what, got)
		}
	}
}

// Of writers that have all emptied a file, one removes the bytes of another only if it asks for that, and only those of a rewrite.
func TestRewritesMeet(t *testing.T) {
	s := newPatchScene(t)
	rewrite := func(text string, base int64, replaces bool) PatchFile {
		c := s.appending(text)
		c.Writes, c.Cut, c.Base, c.Rewrite, c.Replaces = extent.Spans{{To: c.Size}}, new(int64(0)), base, true, replaces
		return c
	}
	leaves := func(c PatchFile, length int64, onlyRewrites bool) {
		t.Helper()
		if n := s.must(c).Inode; n.Length != length || n.OnlyRewrites() != onlyRewrites {
			t.Fatalf("%q leaves %d bytes, and the history %+v", c.Content, n.Length, n.History)
		}
	}
	leaves(rewrite("first", 0, false), 5, true)
	leaves(rewrite("a longer one", 0, false), 12, true)
	if err, _ := s.try(rewrite("unseen", 0, false)).(error); !errors.Is(err, syscall.ESTALE) {
		t.Fatalf("a shorter rewrite that has not seen the longer one: %v", err)
	}
	seen := rewrite("a long", 2, false)
	seen.Cut = nil
	leaves(seen, 12, true)
	leaves(rewrite("rival", 0, true), 5, true)
	leaves(s.appending(" record"), 12, false)
	leaves(rewrite("late", 0, true), 12, false)
	leaves(rewrite("covers all of it", 0, false), 16, true)
}
