package metastore

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
)

// mirrored is a store with a source at /.
type mirrored struct {
	*Store
	t *testing.T
}

func newMirrored(t *testing.T) mirrored {
	m := mirrored{open(t, t.TempDir()), t}
	m.must(RaiseFormat{Format: mirrorFormat})
	m.must(AddMount{Header: Header{User: "root", Group: "root"}, Path: "/", UFS: "s3://b"})
	t.Cleanup(func() {
		if err := m.Check(); err != nil {
			t.Error(err)
		}
	})
	return m
}

func (m mirrored) try(c command) any { return m.Apply(m.LastApplied()+1, [][]byte{encode(c)})[0] }

func (m mirrored) must(c command) *Result {
	m.t.Helper()
	v := m.try(c)
	if err, failed := v.(error); failed {
		m.t.Fatal(err)
	}
	return v.(*Result)
}

func (m mirrored) at(p string) *Inode {
	r, _ := m.Resolve(p)
	return r.Inode
}

// find loads paths. Those of directories end in a slash.
func (m mirrored) find(paths ...string) {
	for _, p := range paths {
		p, dir := strings.CutSuffix(p, "/")
		m.must(LoadEntries{Dir: path.Dir(p), DirID: m.at(path.Dir(p)).ID, Entries: []Entry{{Name: path.Base(p), Dir: dir, Version: "1"}}})
	}
}

func (m mirrored) lose(p string, retain ...int64) *Result {
	return m.must(LoadEntries{Dir: path.Dir(p), DirID: m.at(p).ParentID, Gone: []Gone{{path.Base(p), m.at(p).ID}}, Retain: retain})
}

func (m mirrored) give(p, owner string, mode uint32) {
	m.must(SetAttribute{Header: Header{Time: 1}, Path: p, Owner: &owner, Mode: &mode})
}

func (m mirrored) wantRights(p, want string) {
	m.t.Helper()
	if n := m.at(p); fmt.Sprintf("%s %o %d", n.Owner, n.Mode, len(n.ACL)) != want {
		m.t.Errorf("%s has owner %s, mode %o and %d entries in its list, want %s", p, n.Owner, n.Mode, len(n.ACL), want)
	}
}

func TestVanishedNamesKeepTheirRights(t *testing.T) {
	m := newMirrored(t)
	m.find("/a/", "/a/t/", "/a/t/private/", "/a/t/private/f", "/a/t/key")
	m.give("/a/t/private", "ann", 0o700)
	m.give("/a/t/key", "ann", 0o600)
	m.must(SetACL{Path: "/a/t/key", Action: ACLModify, Entries: []ACLEntry{{Kind: ACLNamedUser, Name: "bob", Rights: 4}}})
	m.lose("/a/t/key")
	m.lose("/a/t")
	m.must(Rename{Src: "/a", Dst: "/b"})
	m.find("/b/t/", "/b/t/private/", "/b/t/key", "/b/t/new")
	m.wantRights("/b/t/private", "ann 700 0")
	m.wantRights("/b/t/key", "ann 640 2")
	m.wantRights("/b/t/new", "root 644 0")

	m.lose("/b/t")
	m.must(SetAttribute{Path: "/b", Owner: new("eve"), Recursive: true})
	m.find("/b/t/", "/b/t/private")
	m.wantRights("/b/t/private", "eve 600 0")

	m.must(Delete{Path: "/b", Recursive: true})
	m.read(func(tr *tree) error {
		for key := range tr.scan(string(rune(vanished)), "") {
			t.Errorf("the record %q has outlived its directory", key)
		}
		return nil
	})
}

func TestLoadRetainsFilesThatAreRead(t *testing.T) {
	m := newMirrored(t)
	m.find("/replaced", "/gone", "/d/", "/d/below", "/d/closed")
	ids, closed := []int64{m.at("/replaced").ID, m.at("/gone").ID, m.at("/d/below").ID}, m.at("/d/closed").ID
	removed := slices.Concat(m.lose("/gone", ids...).Removed, m.lose("/d", ids...).Removed,
		m.must(LoadEntries{Dir: "/", DirID: RootID, Entries: []Entry{{Name: "replaced", Version: "2"}}, Retain: ids}).Removed)
	if !slices.Equal(removed, []int64{closed}) || m.at("/replaced").Version != "2" || m.at("/").Children != 1 {
		t.Errorf("removed %v; the root is %+v", removed, m.at("/"))
	}
	if released := m.must(Release{Files: ids}).Removed; !slices.Equal(released, ids) {
		t.Errorf("released %v, want %v", released, ids)
	}
}

func TestForgetLeavesWhatTheSourceLacks(t *testing.T) {
	m := newMirrored(t)
	m.find("/plain", "/empty/", "/given", "/tagged", "/full/", "/full/f", "/emptied/", "/emptied/key")
	m.give("/given", "ann", 0o600)
	m.give("/emptied/key", "ann", 0o600)
	m.lose("/emptied/key")
	m.must(SetAttribute{Path: "/tagged", SetXattr: map[string][]byte{"user.a": {1}}})
	m.must(PublishFile{Path: "/written"})
	forget := func(dir string) (left []string) {
		children, _ := m.List(m.at(dir).ID, "", 100)
		for _, n := range children {
			if m.must(Forget{Dir: n.ParentID, IDs: []int64{n.ID}}).Changed == 0 {
				left = append(left, n.Name)
			}
		}
		return left
	}
	if left := fmt.Sprint(forget("/")); left != "[emptied full given tagged written]" {
		t.Errorf("left: %s", left)
	}
	if m.give("/full", "ann", 0o755); len(forget("/full")) != 1 {
		t.Error("a file was forgotten that would come back with another owner")
	}
}

// Commands are applied between the pages of the first reading, too.
func TestUsageEqualsTheSumOfTheTree(t *testing.T) {
	for seed := range uint64(20) {
		m, dice := newMirrored(t), rand.New(rand.NewPCG(seed, 1))
		anyPath := func() (p string) {
			for range 2 + dice.IntN(3) {
				p += fmt.Sprint("/", dice.IntN(3))
			}
			return p
		}
		change := func() {
			switch p, n := anyPath(), dice.IntN(10); {
			case n < 5:
				m.try(CreateFile{Path: p, Recursive: true})
				m.try(CompleteFile{Path: p, Length: dice.Int64N(1000)})
			case n < 9:
				m.try(Rename{Src: p, Dst: anyPath(), Replace: true})
			default:
				m.try(Delete{Path: p, Recursive: true})
			}
		}
		for range 60 {
			change()
		}
		pages := 0
		m.options.listPage, m.options.between = 1, func() { pages++; change() }
		for range 100 {
			change()
			var want int64
			got, err := m.Usage(t.Context(), m.at("/0").ID)
			m.read(func(tr *tree) error {
				return tr.eachBelow(tr.walk("/0").inode, func(n *Inode) error { want += n.Length; return nil })
			})
			if err != nil || got != want {
				t.Fatalf("seed %d: %d bytes, want %d; %v", seed, got, want, err)
			}
		}
		pages = 0
		if m.Usage(t.Context(), m.at("/0").ID); pages > 0 {
			t.Errorf("seed %d: %d pages were read again", seed, pages)
		}
	}
}
