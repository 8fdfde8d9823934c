package metastore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

// nightly is a store with a live directory, /d, of which it makes snapshots.
type nightly struct {
	*Store
	t       *testing.T
	index   uint64
	removed map[int64]bool
}

func newNightly(t *testing.T) *nightly {
	s, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	n := &nightly{Store: s, t: t, removed: map[int64]bool{}}
	n.do(AddMount{Path: snapshotDir, UFS: snapshotScheme + "/", Shared: true})
	return n
}

func (n *nightly) try(c command) any {
	n.index++
	return n.Apply(n.index, [][]byte{encode(c)})[0]
}

func (n *nightly) do(c command) *Result {
	n.t.Helper()
	result := n.try(c)
	r, ok := result.(*Result)
	if !ok {
		n.t.Fatal(result)
	}
	for _, id := range r.Removed {
		n.removed[id] = true
	}
	if r.Unreaped {
		n.do(Reap{})
	}
	return r
}

// size checks the store, and returns the bytes of the database's pages that are in use.
func (n *nightly) size() (bytes int) {
	n.t.Helper()
	f, err := n.flushed(func() {})
	if err != nil {
		n.t.Fatal(err)
	}
	for _, sp := range spaces() {
		stats := f.tx.Bucket(sp.bucket()).Stats()
		bytes += stats.LeafAlloc + stats.BranchAlloc
	}
	if err := errors.Join(f.tx.Rollback(), n.Check()); err != nil {
		n.t.Fatal(err)
	}
	return bytes
}

// Thirty snapshots, between which 1 % of the files change, take little room and show their own files. An id is reported as removed when
// the last of them has gone.
func TestNightlySnapshots(t *testing.T) {
	t.Parallel()
	n, random := newNightly(t), rand.New(rand.NewPCG(1, 2))
	live := n.do(AddMount{Path: "/d", UFS: "s3://b"}).Inode.ID
	change := func(files []int, night int) {
		load := LoadEntries{Header: Header{Time: 1 << 40}, Dir: "/d", DirID: live}
		for _, i := range files {
			load.Entries = append(load.Entries, Entry{Name: fmt.Sprintf("%07d.jpg", i), Length: 1, Owner: "root", Group: "root", Version: fmt.Sprintf("%035d", night)})
		}
		n.do(load)
	}
	all := random.Perm(1200)
	change(slices.Sorted(slices.Values(all)), 0)
	alone, nights, users := n.size(), make([][]Inode, 30), map[int64]int{}
	pathOf := func(night int) string { return fmt.Sprint(snapshotDir, "/", night) }
	for night := range nights {
		change(random.Perm(len(all))[:len(all)/100], night)
		nights[night], _ = n.List(live, "", 0)
		for i := range nights[night] {
			f := &nights[night][i]
			if f.Version += " and the id of that version, as a UUID"; i == night {
				f.Mode, f.Xattr = 0o600, map[string][]byte{"a": {1}}
			}
			users[f.ID]++
		}
		dir := n.do(AddMount{Path: pathOf(night), UFS: snapshotScheme + "/d", Shared: true}).Inode.ID
		for files := range slices.Chunk(nights[night], 1000) {
			n.do(ShareFiles{Dir: pathOf(night), DirID: dir, Files: files})
		}
	}
	if size := n.size(); size > 3*alone {
		t.Errorf("%d bytes with the snapshots, %d without", size, alone)
	}
	n.do(RemoveMount{Path: "/d"})
	for _, night := range random.Perm(len(nights)) {
		root, _ := n.Resolve(pathOf(night))
		shown, _ := n.List(root.Inode.ID, "", 0)
		if !slices.EqualFunc(shown, nights[night], func(is, was Inode) bool {
			return is.Name == was.Name && is.Content == was.ID && is.Version == was.Version && is.Mode == was.Mode && !n.removed[was.ID] && !n.removed[is.ID]
		}) {
			t.Fatalf("night %d has other files", night)
		}
		for _, f := range []Inode{shown[night], shown[pageFiles-1], shown[pageFiles], shown[len(shown)-1]} {
			_, at, err := n.Get(f.ID)
			r, _ := n.Resolve(at)
			paths := slices.Collect(n.SharedAt(f.Content))
			if err != nil || r.Inode == nil || r.Inode.ID != f.ID || len(paths) != users[f.Content] || !slices.Contains(paths, at) {
				t.Fatalf("night %d: %s is at %q and %q: %v", night, f.Name, at, paths, err)
			}
		}
		n.do(RemoveMount{Path: pathOf(night)})
		for _, f := range shown {
			if users[f.Content]--; n.removed[f.Content] != (users[f.Content] == 0) {
				t.Fatalf("night %d: %d snapshots have %s, and it is removed: %t", night, users[f.Content], f.Name, n.removed[f.Content])
			}
		}
	}
	n.size()
}

func TestShareFilesAmongOthers(t *testing.T) {
	t.Parallel()
	const at = snapshotDir + "/v"
	n := newNightly(t)
	dir := n.do(AddMount{Path: at, UFS: snapshotScheme + "/", Shared: true}).Inode.ID
	share := func(files ...Inode) command { return ShareFiles{Dir: at, DirID: dir, Files: files} }
	n.do(share(Inode{Name: "b", ID: dir}, Inode{Name: "d"}))
	n.do(LoadEntries{Dir: at, DirID: dir, Entries: []Entry{{Name: "a"}, {Name: "c", Dir: true}, {Name: "e"}}})
	for want, commands := range map[error][]command{
		syscall.EEXIST: {share(Inode{Name: "d"})},
		syscall.ESTALE: {ShareFiles{Dir: at, DirID: RootID}},
		syscall.EROFS:  {SetAttribute{Path: at + "/b", FromSource: true}},
		syscall.EINVAL: {
			share(), share(Inode{Name: "e"}), share(Inode{Name: "g"}, Inode{Name: "f"}), share(Inode{Name: "f", ACL: []ACLEntry{{Kind: ACLOther}}}),
			ShareFiles{Dir: "/", DirID: RootID, Files: []Inode{{Name: "f"}}},
		},
	} {
		for _, c := range commands {
			if err, _ := n.try(c).(error); !errors.Is(err, want) {
				t.Errorf("%+v: %v, want %v", c, err, want)
			}
		}
	}
	for after, want := range map[string]string{"": "abcde", "b": "cde", "c": "de", "d": "e"} {
		names := ""
		children, err := n.List(dir, after, 0)
		for _, child := range children {
			if names += child.Name; child.Content == dir {
				t.Error("a file has the bytes of a directory")
			}
		}
		if names != want {
			t.Errorf("after %q: %q, %v", after, names, err)
		}
	}
	n.size()
	n.do(RemoveMount{Path: at})
	n.size()
}
