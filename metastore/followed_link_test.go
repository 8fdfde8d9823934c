package metastore

import (
	"errors"
	"syscall"
	"testing"
)

func TestChangesPassOnlyTheLinkThatTheyName(t *testing.T) {
	s := newLogScene(t)
	s.must(RaiseFormat{Format: followedLinkFormat})
	load := func(target string) {
		s.must(LoadEntries{Dir: "/", DirID: RootID, Entries: []Entry{{Name: "d", Dir: true, FollowedLink: target}}})
	}
	load("data")
	for _, c := range []command{Delete{Path: "/d/old"}, Rename{Src: "/d/old", Dst: "/new"}, SetAttribute{Path: "/d/old", Mode: new(uint32(0))}} {
		if err, _ := s.try(c).(error); !errors.Is(err, syscall.EPERM) {
			t.Errorf("%T: %v", c, err)
		}
	}
	s.must(SetAttribute{Header: Header{PassedLink: "/d"}, Path: "/d/old", Mode: new(uint32(0))})
	if load("other"); s.at("/d/old").Inode != nil {
		t.Error("a link with a new target still has the files of the old one")
	}
}
