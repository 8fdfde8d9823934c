package metastore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// logScene is a store whose log is open, over a UFS that has the files old and d/old.
type logScene struct {
	*Store
	t     *testing.T
	h     Header
	index uint64
	next  int64
}

func newLogScene(t *testing.T) *logScene {
	s := &logScene{Store: open(t, t.TempDir()), t: t, h: Header{Client: "one", Store: CopiesToMove | KeepsAttributes}}
	s.must(AddMount{Path: "/", UFS: "mem://root"})
	s.must(LoadEntries{Dir: "/", DirID: RootID, Final: true, Entries: []Entry{{Name: "old", Length: 1, Version: "v0"}, {Name: "d", Dir: true}}})
	s.must(LoadEntries{Dir: "/d", DirID: s.at("/d").Inode.ID, Final: true, Entries: []Entry{{Name: "old", Length: 1, Version: "d0"}}})
	s.must(OpenLog{Last: true})
	s.next = s.must(ReserveIDs{}).Reserved
	t.Cleanup(func() {
		if err := s.Check(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *logScene) try(c command) any {
	s.index++
	return s.Apply(s.index, [][]byte{encode(c)})[0]
}

func (s *logScene) must(c command) *Result {
	s.t.Helper()
	v := s.try(c)
	r, ok := v.(*Result)
	if !ok {
		s.t.Fatalf("%+v: %v", c, v)
	}
	return r
}

func (s *logScene) at(p string) Resolution {
	r, err := s.Resolve(p)
	if err != nil {
		s.t.Fatal(err)
	}
	return r
}

// run carries out steps, such as "put a; mv a b". claim and settle are about the first record that is about a name.
func (s *logScene) run(script string) {
	s.t.Helper()
	for step := range strings.SplitSeq(script, "; ") {
		w := append(strings.Fields(step), "")
		p := "/" + w[1]
		switch w[0] {
		case "put", "touch", "large":
			c := PublishFile{Header: s.h, Path: p, Persist: true}
			if n := s.at(p).Inode; n != nil {
				c.Replaces = n.ID
			}
			if w[0] == "put" {
				c.ID, c.Length, c.Content, s.next = s.next, 1, []byte("x"), NextReserved(s.next)
			} else if w[0] == "large" {
				c.ID, c.Length, s.next = s.next, 2*OwnBytes, NextReserved(s.next)
			}
			s.must(c)
		case "write": // anew, with the file still open
			if s.at(p).Inode == nil {
				s.must(PublishFile{Header: s.h, Path: p, Persist: true, Withholding: WithheldOpen})
			}
			fallthrough
		case "extend":
			n := s.at(p).Inode
			c := PatchFile{Header: s.h, Number: n.FileNumber(), Base: n.Revision, ID: s.next, Size: 1, Content: []byte("x"), Persist: true, Withholding: WithheldOpen}
			if s.next = NextReserved(s.next); w[0] == "write" {
				c.Cut = new(int64(0))
			}
			s.must(c)
		case "close", "stay", "release":
			s.must(SetWithholding{Header: s.h, File: s.at(p).Inode.ID, To: map[string]Withholding{"close": WithheldClosing, "stay": WithheldOpen}[w[0]]})
		case "mkdir":
			s.must(CreateDirectory{Header: s.h, Path: p, Persisted: true})
		case "mv":
			s.must(Rename{Header: s.h, Src: p, Dst: "/" + w[2], Replace: true})
		case "rm":
			s.must(Delete{Header: s.h, Path: p, Recursive: true})
		case "link":
			s.must(CreateSymlink{Header: s.h, Path: p, Target: "x"})
		case "chmod":
			s.must(SetAttribute{Header: s.h, Path: p, Mode: new(uint32(0o600))})
		case "as":
			s.h.Client = w[1]
		case "claim":
			s.must(Advance{Steps: []Step{{Seq: s.first(w[1]).Seq, Kind: Claim, Token: "t"}}})
		case "settle":
			s.run("claim " + w[1])
			r := s.first(w[1])
			s.must(Advance{Steps: []Step{{Seq: r.Seq, Kind: Settle, Token: r.Token, Version: w[2], Copied: r.Kind == Move}}})
		case "abandon":
			s.must(Advance{Steps: []Step{{Seq: s.first(w[1]).Seq, Kind: Abandon, Token: "t"}}})
		case "park":
			s.run("claim " + w[1])
			s.must(Advance{Steps: []Step{{Seq: s.first(w[1]).Seq, Kind: Stall, Token: "t", Copied: true, Park: Conflict}}})
		default:
			s.t.Fatalf("no such step: %s", step)
		}
	}
}

func (s *logScene) first(name string) *Record {
	all := s.Records(1)
	return all[slices.IndexFunc(all, func(r *Record) bool { return r.Name == name })]
}

// String shows the records in order. One that has to wait is in brackets.
func (s *logScene) String() string {
	var all []string
	for _, r := range s.Records(1) {
		text := [...]string{"", "put", "mkdir", "move", "remove", "tree", "attributes", "upload", "look"}[r.Kind] + " " + r.Name
		if r.Over.Version != "" {
			text += "@" + r.Over.Version
		}
		if r.From != "" {
			text += " from " + strings.TrimSuffix(r.From+"@"+r.Source.Version, "@")
		}
		if r.Copied {
			text += " copied"
		}
		if _, blocker := s.Record(r.Seq); blocker != 0 {
			text = "[" + text + "]"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

// These scripts run before format 17, as old journals do.
func TestLogMergesAndOrders(t *testing.T) {
	for script, want := range map[string]string{
		"put a; put a; chmod a":                       "put a",
		"put a; mv a b":                               "put b",
		"put a; rm a":                                 "",
		"put old; rm old":                             "remove old@v0",
		"rm old; put old":                             "put old@v0",
		"put a; mv a old; put a; mv a old":            "put old@v0",
		"put old; mv old b":                           "put b from old@v0",
		"put old; mv old b; mv b old":                 "put old@v0",
		"put old; mv old b; put old":                  "put b from old@v0, [put old]",
		"put old; mv old b; settle b v1":              "remove old@v0",
		"put a; claim a; put a; put a":                "put a, [put a]",
		"put a; claim a; put a; settle a v1":          "put a@v1",
		"put a; claim a; mv a b; settle a v1":         "move b from a@v1",
		"mv old b; rm b":                              "remove old@v0",
		"mv old b; mv b c":                            "move c from old@v0",
		"mv old b; mv b old":                          "",
		"mkdir n; put n/f; mv n m":                    "mkdir m, [put m/f]",
		"mkdir n; put n/f; rm n":                      "",
		"mkdir n; claim n; put n/f; mv n m":           "mkdir n, [put n/f], [move m from n]",
		"mv d e; put t; mv t latest":                  "move e from d, [put latest]",
		"put t; mv t l; put a; put t; mv t l":         "put a, [put l]",
		"put t; mv t l; rm old; put a; put t; mv t l": "put l, [remove old@v0], put a, [put l]",
		"large a; put l":                              "put a, put l",
		"put t; large a; mv t l":                      "put l, put a",
		"put a; mv d e":                               "put a, [move e from d]",
		"put a; park a; put t; mv t l":                "put a, put l",
		"link l; mv l old":                            "remove old@v0",
		"mkdir n; mv old n/f; put n/f; mv n m":        "mkdir n, [move n/f from old@v0], [put n/f@v0], [move m from n]",
		"put d/f; rm d":                               "tree d",
		"mv d e; put e/f; mkdir d":                    "move e from d, [put e/f], [mkdir d]",
		"mv d e; park e; mv e d":                      "move d from e copied",
		"put old; park old; mv old mine":              "put mine from old@v0",
		"put a; put b; touch _SUCCESS":                "put a, put b, [put _SUCCESS]",
		"touch a; as two; put _SUCCESS":               "put a, [put _SUCCESS]",
		"put d/new; rm old":                           "put d/new, [remove old@v0]",
		"put new; as two; rm d/old":                   "put new, remove d/old@d0",
		"put a; park a; as two; rm old":               "put a, remove old@v0",
		"put a; park a; rm old":                       "put a, [remove old@v0]",
		"put a; park a; as two; touch _SUCCESS":       "put a, [put _SUCCESS]",
		"put c1; rm old; put c2; rm c1":               "put c1, [remove old@v0], put c2, [remove c1]",
		"put c1; park c1; rm old; put c2; rm c1":      "put c1, [remove old@v0], put c2, [remove c1]",
	} {
		t.Run(script, func(t *testing.T) {
			s := newLogScene(t)
			s.run(script)
			if got := s.String(); got != want {
				t.Errorf("the log is %q, want %q", got, want)
			}
		})
	}
}

// However a small file gets its name, it follows the large ones before it. Merges keep that order.
func TestPointerFollowsItsData(t *testing.T) {
	for script, want := range map[string]string{
		"large ck; put l":                      "put ck, [put l]",
		"large ck; put old":                    "put ck, [put old@v0]",
		"large ck; write l; release l":         "put ck, [put l]",
		"large ck; link l":                     "put ck, [put l]",
		"large ck; mv old l":                   "put ck, [move l from old@v0]",
		"large ck; put d/l":                    "put ck, [put d/l]",
		"large d/ck; as two; put l":            "put d/ck, [put l]",
		"large ck; as two; put d/l":            "put ck, put d/l",
		"mv d e; put l":                        "move e from d, [put l]",
		"put l; large ck":                      "put l, put ck",
		"put a; put b; link c; put a":          "put a, put b, put c",
		"put part; put t; mv t l":              "put part, [put l]",
		"put l; large ck; put l":               "put ck, [put l]",
		"put l; large ck; extend l; release l": "put ck, [put l]",
		"rm old; large ck; put old":            "remove old@v0, put ck, [put old]",
		"large ck; put l; put a; put l":        "put ck, [put l], [put a]",
		"large a; put l; put a":                "put a, put l",
		"large a; claim a; put a; abandon a":   "put a",

		// The file is older than the name.
		"put t; large ck; mv t l":                    "put ck, [put l]",
		"link t; large ck; mv t l":                   "put ck, [put l]",
		"touch t; large ck; mv t done":               "put ck, [put done]",
		"put t; put u; large ck; mv t l; mv u m":     "put ck, [put l], [put m]",
		"put t; large ck; rm old; mv t l":            "put t, put ck, [remove old@v0], [move l from t]",
		"put t; large ck; touch done; mv t l":        "put t, put ck, [put done], [move l from t]",
		"put old; mv old t; large ck; mv t l":        "put t from old@v0, put ck, [move l from t]",
		"put l; touch done; large ck; put l":         "put l, [put done], put ck, [put l]",
		"put l; put t; mv t commit; large ck; put l": "put l, [put commit], put ck, [put l]",

		// Parked data.
		"large ck; park ck; put l":                          "put ck, [put l]",
		"large ck; park ck; put t; mv t l":                  "put ck, [put l]",
		"large d/ck; park d/ck; mkdir e; settle e; put e/l": "put d/ck, [put e/l]",
		"large ck; park ck; put d/l; rm old":                "put ck, [put d/l], [remove old@v0]",
		"large ck; park ck; as two; put l":                  "put ck, put l",
		"mv d e; park e; mkdir k; settle k; put k/l":        "move e from d, [put k/l]",
		"put a; park a; put l; put t; mv t m; settle l v1":  "put a, put m",

		// An earlier version of the pointer names the file that is removed.
		"large a; put l; rm a":                                                       "put l",
		"large a; put l; touch done; large b; put l; rm a":                           "put a, [put l], [put done], put b, [put l], [remove a]",
		"large a; claim a; put l; touch done; large b; put l; rm b; rm a; abandon a": "put a, [put l], [put done], [put l], [remove a]",
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			s := newLogScene(t)
			s.must(RaiseFormat{Format: pointerFormat})
			s.h.Store |= KeepsLinks
			s.run(script)
			if got := s.String(); got != want {
				t.Errorf("the log is %q, want %q", got, want)
			}
		})
	}
}

// A version that a record needs keeps its bytes until the record is over, and no longer.
func TestLogKeepsWhatItNeeds(t *testing.T) {
	s := newLogScene(t)
	s.run("put a; claim a")
	id := s.at("/a").Inode.ID
	if r := s.must(Delete{Header: s.h, Path: "/a"}); len(r.Removed) > 0 || s.Content(id) == nil {
		t.Errorf("removed %v, content %q", r.Removed, s.Content(id))
	}
	r := s.must(Advance{Steps: []Step{{Seq: s.first("a").Seq, Kind: Settle, Token: "t", Version: "v1"}}})
	if !slices.Equal(r.Removed, []int64{id}) || s.Content(id) != nil || s.String() != "remove a@v1" {
		t.Errorf("removed %v, content %q, log %s", r.Removed, s.Content(id), s)
	}
}

// Until the UFS has followed, files are found at their old names there, and its listings change nothing about them.
func TestLogHidesWhatIsPending(t *testing.T) {
	s := newLogScene(t)
	s.run("mv d e; mv e/old e/new; rm old; mkdir d")
	if r := s.at("/e/new"); r.Rel != "d/old" || !r.Pending || r.Unstored {
		t.Errorf("%+v", r)
	}
	if r := s.at("/d/old"); !r.Unstored {
		t.Errorf("%+v", r)
	}
	e := s.at("/e").Inode.ID
	s.must(LoadEntries{Dir: "/", DirID: RootID, Entries: []Entry{{Name: "old", Version: "v0"}, {Name: "theirs", Version: "t"}}, Gone: []Gone{{"e", e}}})
	s.must(LoadEntries{Dir: "/e", DirID: e, Entries: []Entry{{Name: "old", Version: "d0"}}, Gone: []Gone{{"new", s.at("/e/new").Inode.ID}}})
	for p, there := range map[string]bool{"/old": false, "/theirs": true, "/e/new": true, "/e/old": false} {
		if (s.at(p).Inode != nil) != there {
			t.Errorf("%s is there: %v", p, !there)
		}
	}
	if s.run("settle e"); s.at("/e/new").Rel != "e/old" {
		t.Errorf("after the copy: %s", s.at("/e/new").Rel)
	}
}

// A held command changes the namespace when the UFS has followed, once, and never if it has not.
func TestLogHoldsCommands(t *testing.T) {
	for _, kind := range []StepKind{Settle, Drop} {
		s := newLogScene(t)
		c := Rename{Header: Header{OpID: OpID{1}, Wait: true}, Src: "/old", Dst: "/new"}
		seq := s.must(c).Held
		if again := s.must(c).Held; seq == 0 || again != seq || s.at("/new").Inode != nil || s.at("/old").Rel != "old" {
			t.Fatalf("held by %d, then by %d", seq, again)
		}
		other := Delete{Header: Header{OpID: OpID{2}}, Path: "/old"}
		if held, ok := s.try(other).(*HeldError); !ok || held.Seq != seq {
			t.Errorf("another command on the name: %v", held)
		}
		s.must(Advance{Steps: []Step{{Seq: seq, Kind: kind, Token: s.first("new").Token, Version: "v1"}}})
		if kind == Drop {
			s.must(other)
		} else if r := s.must(c); r.Held != 0 || r.Inode.Version != "v1" || s.String() != "" {
			t.Errorf("asked again: %+v; log %s", r, s)
		}
	}
}

// A rename that has waited for a removal which failed halfway is not logged before its source has been looked up.
func TestRenameAfterAHalfRemoval(t *testing.T) {
	s := newLogScene(t)
	seq := s.must(Delete{Header: Header{OpID: OpID{1}, Wait: true}, Path: "/d", Recursive: true}).Held
	s.must(Advance{Steps: []Step{{Seq: seq, Kind: Drop, Token: s.first("d").Token, Stale: true}}})
	rename := Rename{Header: s.h, Src: "/d/old", Dst: "/new"}
	if err, _ := s.try(rename).(error); !errors.Is(err, syscall.ESTALE) || s.String() != "" {
		t.Errorf("%v; log %s", err, s)
	}
	s.must(LoadEntries{Header: Header{Time: 1}, Dir: "/d", DirID: s.at("/d").Inode.ID, Entries: []Entry{{Name: "old", Length: 1, Version: "d0"}}})
	s.must(rename)
}

// The old checkpoint does not go because the new one is given up.
func TestDroppedPutParksRemovals(t *testing.T) {
	s := newLogScene(t)
	s.run("put new; park new; rm old")
	s.must(Advance{Steps: []Step{{Seq: s.first("new").Seq, Kind: Drop}}})
	if s.run("claim old"); s.first("old").Park != Unreplaced || s.first("old").Claimed() || s.at("/new").Inode != nil {
		t.Errorf("%+v", s.first("old"))
	}
}

func TestLogGuardsItsMount(t *testing.T) {
	s := newLogScene(t)
	s.must(AddMount{Path: "/m", UFS: "mem://m"})
	s.run("put m/a")
	id := s.at("/m/a").Inode.ID
	for _, c := range []command{RemoveMount{Path: "/m"}, Delete{Path: "/m/a", GoosefsOnly: true}} {
		if err, _ := s.try(c).(error); !errors.Is(err, syscall.EBUSY) {
			t.Errorf("%T: %v", c, err)
		}
	}
	if r := s.must(RemoveMount{Path: "/m", Discard: true}); !slices.Contains(r.Removed, id) || len(s.Records(2)) > 0 {
		t.Errorf("removed %v, left %v", r.Removed, s.Records(2))
	}
}

func TestRestoredLogIsParked(t *testing.T) {
	s := newLogScene(t)
	s.run("put old; mv old b; mv d e; put c")
	if err := s.MarkRestored(); err != nil {
		t.Fatal(err)
	}
	s.run("settle b v1")
	var got []string
	for _, r := range s.Records(1) {
		got = append(got, fmt.Sprint(r.Name, " ", r.Park))
	}
	if want := []string{"old restored", "e restored", "c "}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if s.run("claim e"); s.first("e").Claimed() {
		t.Error("a parked move was claimed")
	}
}
