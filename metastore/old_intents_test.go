package metastore

import (
	"errors"
	"slices"
	"syscall"
	"testing"
)

// TestIntents: a moved directory is found at its old place in the under file system until that has followed, and what is left
// at the old place is nobody's, before and after a restart.
func TestIntents(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	apply := func(cmds ...command) (last any) {
		t.Helper()
		for _, c := range cmds {
			last = s.Apply(s.LastApplied()+1, [][]byte{encode(c)})[0]
			if err, failed := last.(error); failed {
				t.Fatal(err)
			}
		}
		return last
	}
	where := func(p, rel string) {
		t.Helper()
		r, err := s.Resolve(p)
		if err != nil || r.Rel != rel || r.UFSPath != "mem://m/"+rel {
			t.Errorf("%s is at %q, %q, %v; want %q", p, r.Rel, r.UFSPath, err, rel)
		}
	}
	intents := func(want ...Intent) {
		t.Helper()
		r, err := s.Resolve("/m")
		if err != nil || !slices.Equal(r.Mount.Intents, want) {
			t.Errorf("pending %+v, %v; want %+v", r.Mount.Intents, err, want)
		}
	}
	apply(AddMount{Path: "/", UFS: "mem://root"}, AddMount{Path: "/m", UFS: "mem://m"},
		CreateDirectory{Path: "/m/a/sub", Recursive: true, Persisted: true}, CreateDirectory{Path: "/m/x/y", Recursive: true, Persisted: true},
		Rename{Src: "/m/a", Dst: "/m/b", Deferred: true}, Delete{Path: "/m/x", Recursive: true, Deferred: true, KeepHidden: true})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	intents(Intent{From: "a", To: "b"}, Intent{From: "x", KeepHidden: true})
	where("/m/b", "a")
	where("/m/b/sub/new", "a/sub/new")
	where("/m/bc", "bc")
	r, err := s.Resolve("/m")
	if err != nil {
		t.Fatal(err)
	}
	apply(CreateDirectory{Path: "/m/a"},
		LoadEntries{Dir: "/m", DirID: r.Inode.ID, Entries: []Entry{{Name: "a", Dir: true}, {Name: "x", Dir: true}, {Name: "new"}}, Final: true})
	if again, _ := s.Resolve("/m/x"); again.Inode != nil {
		t.Error("what was removed is back")
	}
	made, err := s.Resolve("/m/a")
	if err != nil || made.Inode.Persistence != NotPersisted {
		t.Fatalf("the new directory is %+v, %v", made.Inode, err)
	}
	apply(LoadEntries{Dir: "/m/a", DirID: made.Inode.ID, Entries: []Entry{{Name: "sub", Dir: true}}, Final: true})
	if made, err = s.Resolve("/m/a"); err != nil || made.Inode.Persistence != NotPersisted || made.Inode.Children != 0 {
		t.Errorf("the new directory has become %+v, %v", made.Inode, err)
	}
	b, err := s.Resolve("/m/b")
	if err != nil {
		t.Fatal(err)
	}
	apply(LoadEntries{Dir: "/m", DirID: r.Inode.ID, Gone: []Gone{{"b", b.Inode.ID}}})
	if b, err = s.Resolve("/m/b/sub"); err != nil || b.Inode == nil {
		t.Errorf("what arrives is gone: %v", err)
	}
	for p, want := range map[string][2]bool{
		"/m": {false, true}, "/m/a": {true, false}, "/m/a/sub": {true, false}, "/m/ab": {}, "/m/x/y": {true, false}, "/m/b": {false, true}, "/m/b/sub": {},
	} {
		if got := [2]bool{r.Mount.Vacated(p), r.Mount.Arriving(p)}; got != want {
			t.Errorf("%s: vacated, arriving: %v, want %v", p, got, want)
		}
	}
	apply(FinishIntent{Mount: "/m", From: "a", To: "b", Newest: 7})
	where("/m/b/sub", "b/sub")
	intents(Intent{From: "x", KeepHidden: true}, Intent{From: "a", Newest: 7})
	apply(FinishIntent{Mount: "/m", From: "x"}, FinishIntent{Mount: "/m", From: "a"})
	intents()
	again := s.Apply(s.LastApplied()+1, [][]byte{FinishIntent{Mount: "/m", From: "a"}.Encode()})[0]
	if err, _ := again.(error); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("finished twice: %v", again)
	}
	if err := s.Check(); err != nil {
		t.Error(err)
	}
}
