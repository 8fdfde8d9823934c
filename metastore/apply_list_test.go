package metastore

import (
	"errors"
	"slices"
	"syscall"
	"testing"
)

// mkdirIn is the change that makes a directory in /d.
func (s *logScene) mkdirIn(sequence uint64, name string) ListedChange {
	id := s.next + int64(sequence)*(idOf(2)-idOf(1))
	return ListedChange{
		Sequence: sequence, ID: id, Command: CreateDirectory{Header: s.h, Path: "/d/" + name, Mode: 0o755},
		Expected: []Expectation{{Path: "/d/" + name, Directory: s.at("/d").Inode.ID}},
	}
}

func listOf(queue, number uint64, trees []string, changes ...ListedChange) ApplyList {
	return ApplyList{Header: Header{Queue: queue}, Number: number, Trees: trees, Session: queue, Changes: changes}
}

func (s *logScene) refuses(c command, want error) {
	s.t.Helper()
	if err, _ := s.try(c).(error); !errors.Is(err, want) {
		s.t.Errorf("%+v: %v, want %v", c, err, want)
	}
}

func TestListIsAppliedOnce(t *testing.T) {
	s := newLogScene(t)
	first := listOf(1, 1, nil, s.mkdirIn(1, "a"))
	s.must(first)
	s.must(Delete{Header: s.h, Path: "/d/a"})
	s.refuses(first, syscall.ESTALE)
	s.refuses(listOf(1, 3, nil), syscall.ESTALE)
	s.must(listOf(1, 2, nil, s.mkdirIn(1, "a"), s.mkdirIn(2, "b"))) // as after a lost answer
	if s.at("/d/a").Inode != nil || s.at("/d/b").Inode == nil {
		t.Error("the second list has not made b alone")
	}
	foreign := listOf(1, 3, nil)
	foreign.User = "another"
	s.refuses(foreign, syscall.EACCES)
	s.refuses(listOf(1, 3, nil, ListedChange{Sequence: 3, Command: RemoveMount{Path: "/"}}), syscall.EINVAL)
}

func TestListStopsAtAnUnexpectedEntry(t *testing.T) {
	s := newLogScene(t)
	r := s.must(listOf(1, 1, []string{"/d"}, s.mkdirIn(1, "a"), s.mkdirIn(2, "old"), s.mkdirIn(3, "b")))
	if r.Refused != 2 || !errors.Is(r.Refusal, syscall.EEXIST) || s.at("/d/a").Inode == nil || s.at("/d/b").Inode != nil {
		t.Errorf("change %d is refused: %v", r.Refused, r.Refusal)
	}
	if q, err := s.Queue(1); err != nil || q.Applied != 1 || len(q.Trees) > 0 {
		t.Errorf("%+v, %v", q, err)
	}
}

func TestGrantKeepsOthersOut(t *testing.T) {
	s := newLogScene(t)
	s.must(listOf(1, 1, []string{"/d"}))
	for _, c := range []command{
		CreateDirectory{Header: s.h, Path: "/d/x/y", Recursive: true},
		Delete{Header: s.h, Path: "/d/old"},
		Delete{Header: s.h, Path: "/d", Recursive: true},
		Rename{Header: s.h, Src: "/old", Dst: "/d/new"},
		Rename{Header: s.h, Src: "/d", Dst: "/e"},
		SetAttribute{Header: s.h, Path: "/", Mode: new(uint32(0o700)), Recursive: true},
	} {
		s.refuses(c, syscall.EBUSY)
	}
	s.must(CreateDirectory{Header: s.h, Path: "/beside"})
	s.must(listOf(2, 1, []string{"/", "/d", "/old", "/none", "/beside"}))
	if want := []Grant{{"/d", 1, 1}, {"/beside", 2, 2}}; !slices.Equal(s.Grants(), want) {
		t.Errorf("the grants are %v, want %v", s.Grants(), want)
	}
	s.must(RevokeGrants{Holder: 1, Tree: "/d"})
	s.refuses(listOf(1, 2, []string{"/d"}), syscall.ESTALE) // it was under way
	s.must(Delete{Header: s.h, Path: "/d/old"})
}

// The names of a change that waits for its store may still come, so nobody is promised that they are free.
func TestNoGrantAroundAHeldChange(t *testing.T) {
	s := newLogScene(t)
	waits := s.h
	waits.Wait = true
	s.must(CreateDirectory{Header: waits, Path: "/d/held", Persisted: true})
	if s.must(listOf(1, 1, []string{"/", "/d"})); len(s.Grants()) > 0 {
		t.Errorf("granted: %v", s.Grants())
	}
}
