package metastore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

func newObjectScene(t *testing.T) patchScene {
	s := newPatchScene(t)
	s.must(RaiseFormat{Format: Format})
	return s
}

func (s patchScene) putting(path string) PutObject {
	return PutObject{Header: s.h, Path: path, ID: s.id(), Length: 1, Content: []byte("x"), Description: []byte(path), Persist: true}
}

func (s patchScene) refuses(c command, want syscall.Errno) {
	s.t.Helper()
	before := s.state.sum
	if err, _ := s.try(c).(error); !errors.Is(err, want) || s.state.sum != before {
		s.t.Errorf("%+v: %v, want %v and no change", c, err, want)
	}
}

func TestPutObject(t *testing.T) {
	s := newObjectScene(t)
	s.must(SetAttribute{Path: "/d/old", Mode: new(uint32(0o4640)), Owner: new("ann"), SetXattr: map[string][]byte{"a": {1}}})
	old := *s.at("/d/old").Inode
	replace := s.putting("/d/old")
	replace.IfID, replace.Retain = old.ID, true
	n := s.must(replace).Inode
	if n.FileNumber() == old.FileNumber() || n.Mode != 0o640 || n.Owner != "ann" || n.Xattr["a"] == nil || string(n.Description()) != "/d/old" {
		t.Errorf("the new file is %+v", n)
	}
	if open, err := s.File(old.ID); err != nil || !open.Gone {
		t.Errorf("the old one is %+v, %v", open, err)
	}
	s.must(s.putting("/d/x/y/new"))
	if got, want := s.String(), "put d/old@d0, mkdir d/x, [mkdir d/x/y], [put d/x/y/new]"; got != want {
		t.Errorf("the log is %s, want %s", got, want)
	}

	s.must(CreateFile{Path: "/d/open"})
	for path, want := range map[string]syscall.Errno{
		"/top": syscall.EINVAL, "/none/f": syscall.ENOENT, "/old/f": syscall.ENOENT, "/d/x": syscall.EISDIR, "/d/old/f": syscall.ENOTDIR, "/d/open": syscall.EBUSY,
	} {
		s.refuses(s.putting(path), want)
		s.refuses(StartMultipart{Path: path}, want)
	}
	s.refuses(PutObject{Path: "/d/old", IfAbsent: true}, syscall.EEXIST)
	s.refuses(PutObject{Path: "/d/old", IfID: old.ID}, syscall.ESTALE)
	s.refuses(PutObject{Path: "/d/a/b", IfID: old.ID}, syscall.ESTALE)
	s.refuses(PutObject{Path: "/d/a/b", ID: n.ID, Length: 1}, syscall.EAGAIN)

	if next := s.must(PublishFile{Path: "/d/old", Replaces: n.ID}).Inode; next.Description() != nil {
		t.Errorf("a version that a mount wrote has the description %q", next.Description())
	}
}

func TestMultipartBecomesAList(t *testing.T) {
	s := newObjectScene(t)
	upload := s.must(StartMultipart{Path: "/d/f"}).Reserved
	add := func(number int32, length int64) (id int64, removed []int64) {
		id = s.id()
		return id, s.must(AddPart{Path: "/d/f", Upload: upload, Part: UploadedPart{Number: number, ID: id, Length: length, BlockSize: 64}}).Removed
	}
	third, _ := add(3, 30)
	replaced, _ := add(1, 5)
	first, removed := add(1, 10)
	unused, _ := add(2, 20)
	empty, _ := add(4, 0)
	if !slices.Equal(removed, []int64{replaced}) || len(s.CachedParts()) != 3 || s.String() != "" || s.at("/d/f").Inode != nil || s.Check() != nil {
		t.Fatalf("removed %v; parts %v; log %q; %v", removed, s.CachedParts(), s, s.Check())
	}
	s.refuses(AddPart{Path: "/d/g", Upload: upload, Part: UploadedPart{Number: 1, ID: s.id(), BlockSize: 1}}, syscall.EIDRM)
	s.refuses(AddPart{Path: "/d/f", Upload: upload, Part: UploadedPart{Number: MaxPartNumber + 1, ID: s.id(), BlockSize: 1}}, syscall.EINVAL)
	s.refuses(AddPart{Path: "/d/f", Upload: upload, Part: UploadedPart{Number: 5, ID: first, BlockSize: 1}}, syscall.EAGAIN)
	s.refuses(PutObject{Path: "/d/f", Upload: upload, Parts: []int64{replaced}}, syscall.ENODATA)
	s.refuses(PutObject{Path: "/d/f", Upload: upload, Parts: []int64{third, first}}, syscall.ENODATA)
	s.refuses(AbortMultipart{Path: "/d/f", Upload: upload, IfTouched: 1}, syscall.ESTALE)

	done := s.must(PutObject{Path: "/d/f", Upload: upload, Parts: []int64{first, third, empty}, Persist: true})
	l, err := s.Layout(done.Inode.ID, 0)
	if done.Inode.Length != 40 || !slices.Equal(done.Removed, []int64{unused}) || err != nil || len(l.Pieces) != 2 || l.Pieces[1].Source != third || l.Pieces[1].Offset != 10 {
		t.Errorf("%+v has the layout %+v, %v", done, l, err)
	}
	s.refuses(AbortMultipart{Path: "/d/f", Upload: upload}, syscall.EIDRM)
	s.step("d/f", Claim, "")
	if freed := s.step("d/f", Settle, "v").Removed; !slices.Equal(freed, []int64{third, first}) {
		t.Errorf("when it is persisted %v are freed", freed)
	}
}

// Objects come and go between all other commands. One that fails changes nothing, and the store stays sound.
func TestRandomObjects(t *testing.T) {
	made := 0
	for seed := range uint64(8) {
		s := newObjectScene(t)
		c := commands{pick: rand.New(rand.NewPCG(seed, 27)).IntN, store: s.Store, anonymous: true, logged: true}
		for i := range 600 {
			next := c.ofObjects(s)
			before := s.state.sum
			result := s.try(next)
			if _, failed := result.(error); failed && s.state.sum != before {
				t.Fatalf("seed %d: %+v failed with %v and changed the state", seed, next, result)
			} else if put, is := next.(PutObject); is && !failed && len(put.Parts) > 1 {
				made++
			}
			if i%50 == 0 && s.Check() != nil {
				t.Fatalf("seed %d, step %d: %v", seed, i, s.Check())
			}
		}
	}
	if made < 10 {
		t.Errorf("only %d objects of several parts were made", made)
	}
}

func (c *commands) ofObjects(s patchScene) command {
	h, uploads := Header{Time: 1, User: "alice"}, s.Multiparts("/", "", 0, 2)
	put := PutObject{Header: h, Path: "/d" + c.path(), Persist: c.pick(4) > 0, Retention: Retention{Retain: c.pick(3) == 0}}
	switch kind := c.pick(14); {
	case kind < 3:
		return c.ofLog(h)
	case kind == 3:
		return Delete{Header: h, Path: put.Path, Recursive: true, Retention: put.Retention}
	case kind == 4:
		return Rename{Header: h, Src: put.Path, Dst: "/d" + c.path(), Replace: true}
	case kind == 5:
		if n := s.at(put.Path).Inode; n != nil {
			return PatchFile{Header: h, Number: n.FileNumber(), ID: s.id(), Size: 1, Content: []byte("x"), Persist: true}
		}
		return Reap{Header: h}
	case kind < 8:
		put.ID, put.Length = s.id(), int64(c.pick(3))*large
		return put
	case len(uploads) == 0:
		return StartMultipart{Header: h, Path: put.Path}
	case kind < 13:
		return AddPart{Header: h, Path: uploads[0].Path, Upload: uploads[0].ID, Part: UploadedPart{Number: int32(1 + c.pick(4)), ID: s.id(), Length: int64(c.pick(3)) * large, BlockSize: 64}}
	case c.pick(4) == 0:
		return AbortMultipart{Header: h, Path: uploads[0].Path, Upload: uploads[0].ID}
	}
	put.Path, put.Upload = uploads[0].Path, uploads[0].ID
	for _, p := range s.UploadedParts(put.Upload, 0, 3) {
		put.Parts = append(put.Parts, p.ID)
	}
	return put
}

func TestListByKey(t *testing.T) {
	s, random := newObjectScene(t), rand.New(rand.NewPCG(1, 27))
	text := func(letters string) (name string) {
		for range 1 + random.IntN(4) {
			name += string(letters[random.IntN(len(letters))])
		}
		return name
	}
	dir, load := s.must(CreateDirectory{Path: "/k"}).Inode.ID, LoadEntries{Dir: "/k"}
	kinds := map[string]bool{}
	for range 150 {
		kinds[text("!-0a")] = random.IntN(2) == 0
	}
	var keys []string
	for name, isDir := range kinds {
		load.Entries, keys = append(load.Entries, Entry{Name: name, Dir: isDir}), append(keys, (&Inode{Name: name, Dir: isDir}).Key())
	}
	load.DirID = dir
	s.must(load)
	slices.Sort(keys)
	for i := range 2000 {
		from, limit := text("!-/0a")[min(i, 1)^1:], 1+random.IntN(20)
		first, _ := slices.BinarySearch(keys, from)
		page, err := s.ListByKey(dir, from, limit)
		var got []string
		for _, n := range page {
			got = append(got, n.Key())
		}
		if want := keys[first:min(len(keys), first+limit)]; err != nil || !slices.Equal(got, want) {
			t.Fatalf("from %q: %q, %v, want %q", from, got, err, want)
		}
	}
}

func TestListByKeyCostsTheSameInALargeDirectory(t *testing.T) {
	s := newObjectScene(t)
	cost := func(path string, names int) float64 {
		load := LoadEntries{Dir: path, DirID: s.must(CreateDirectory{Path: path}).Inode.ID}
		for i := range names {
			load.Entries = append(load.Entries, Entry{Name: fmt.Sprintf("%06d", i), Dir: i%2 == 0})
		}
		s.must(load)
		checkpoint(t, s.Store)
		return testing.AllocsPerRun(3, func() { s.ListByKey(load.DirID, fmt.Sprintf("%06d", names/2), 50) })
	}
	if small, large := cost("/small", 200), cost("/huge", 10_000); large > 1.5*small {
		t.Errorf("a page takes %.0f allocations of 200 names, and %.0f of 10,000", small, large)
	}
}

func TestAccessKeys(t *testing.T) {
	s := newObjectScene(t)
	key := AccessKey{ID: "K", User: "ann", Secret: "clear", Created: 7}
	s.must(AddAccessKey{Header{Time: 7}, key})
	s.refuses(AddAccessKey{Key: key}, syscall.EEXIST)
	s.refuses(AddAccessKey{Key: AccessKey{ID: "L", User: "ann"}}, syscall.EINVAL)
	s.refuses(RemoveAccessKey{ID: "L"}, syscall.ENOENT)
	state, _ := s.SecretsState()
	key.Secret = "sealed"
	s.must(ReplaceSecrets{Seen: state.MountChanges, Keys: []AccessKey{{ID: "K", User: "eve", Secret: "sealed"}, {ID: "gone", Secret: "x"}}})
	if all := s.AccessKeys(); !slices.Equal(all, []AccessKey{key}) {
		t.Errorf("the keys are %+v", all)
	}
	state, _ = s.SecretsState()
	s.must(RemoveAccessKey{ID: "K"})
	s.refuses(ReplaceSecrets{Seen: state.MountChanges, Keys: []AccessKey{key}}, syscall.ESTALE)
	if _, err := s.AccessKey("K"); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("a removed key: %v", err)
	}
}
