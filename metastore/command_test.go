package metastore

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/extent"
)

// everyCommand is one of each, with no field left zero.
func everyCommand() []command {
	h := Header{OpID: OpID{1, 15: 2}, Time: -5, User: "alice", Group: "staff", Client: "c", Wait: true, Store: CopiesToMove | KeepsLinks, PassedLink: "/l", Queue: 3}
	return []command{
		CreateFile{h, "/f\xff", 0o600, 5, true, true, 8, true},
		CompleteFile{h, "/f", 9, 7, Persisted, "v\xff", true},
		CreateDirectory{h, "/d", 0o700, true, true, true},
		Delete{h, "/f", 9, true, true, true, true, 5, true, true, true, Retention{true, 4}},
		Rename{h, "/f", "/g", 9, "v2", true, true, Retention{true, 4}},
		SetAttribute{h, "/f", 9, new(uint32(0)), 0o004, new(""), new("g"), new(int64(0)), new(int64(-1)), 3, 4, new(NotPersisted),
			new("v"), true, map[string][]byte{"a": []byte("1"), "b": {0xff}}, []string{"c", "d"}, true},
		AddMount{h, "/m", "mem://m", true, true, map[string]string{"k": "v", "l": ""}, []string{"k"}, WriteThrough, ReadConsistent, true},
		RemoveMount{h, "/m", true},
		UpdateMount{h, "/m", true, true, map[string]string{"k": "v"}, []string{"k"}},
		LoadEntries{h, "/d", 9, []Entry{{"n\xff", true, 3, 4, 5, "o", "g", "v", true, true, "../t\xff", 6,
			&EntryAttributes{new(uint32(0)), new(int64(0)), 2, map[string][]byte{"a": {0xff}}, "../f\xff"}}}, []Gone{{"x", 8}}, true, 7, []int64{5}, true, true},
		Reap{h},
		SetNamespace{h, "m", new(false), new(true), map[string]string{"k": "v"}, []string{"l"}, []string{"k"}, new(NoWritePolicy), new(ReadNoCache),
			new(int64(0)), new(ActionFree), new(""), new("g"), new(uint32(0)), new(int64(7))},
		CreateSymlink{h, "/l", "../f\xff", 0o700, true},
		SetACL{h, "/f", 9, ACLRemove, []ACLEntry{{ACLNamedGroup, "g\xff", 7, true}, {Kind: ACLOther}}, true},
		FinishIntent{h, "/m", "d\xff", "e", 5},
		StartJob{h, JobKind(1), "/d\xff", JobOptions{1, 2, 3, 4, 5, true, true, 6, "\x00\xff", "w1,w2", "/e\xff", WriteThrough, WriteAsyncThrough, 0o22}},
		AdvanceJob{h, 7, JobProgress{"/d/f\xff", 1, 2, 3, 4, 5, []JobFailure{{"/d/e", "why"}}}},
		EndJob{h, 7, JobFailed, "why"},
		RaiseFormat{h, 3, "1.2.3"},
		ReserveIDs{h},
		PublishFile{h, "/f\xff", 9, 8, 7, 6, 0o600, 5, 4, 77, true, []byte("content"), WithheldOpen},
		CopyStored{h, 9, 8, 7, 4, "/a", 6, 5},
		SetWithholding{h, 9, WithheldClosing},
		RetireID{h, 9},
		OpenLog{h, []int64{9, 8}, true, true},
		Advance{h, []Step{{1, Settle, "t", "u", "r", "v\xff", "s", true, true, true, true, Conflict, "why", NamespaceOnly}}, []RecentKey{{1, "d\xff/"}}},
		PersistLinks{h, []int64{9, 8}},
		BeginUpload{h, 9, "n\xff", "t", "u", "r", 5, 4, 0o600, true, 3},
		PatchFile{h, 9, 8, 7, 6, []byte("content"), 5, new(int64(0)), true, 4, extent.Spans{{From: 1, To: 3}}, true, true, true, true, 2, 1, 77, true, WithheldClosing, EarlyParts{3, 2, true, "r"}},
		Link{h, 9, 8, "/l\xff", 7, 6, []byte("content"), true},
		Release{h, []int64{9, 8}},
		ShareFiles{h, "/d", 7, []Inode{{ID: idOf(9), Name: "f", Length: 1}}},
		Forget{h, 7, []int64{9, 8}},
		SetLockLeases{h, []uint64{1 << 63, 3}},
		SetSessions{h, []uint64{1 << 63, 2}},
		ReplaceSecrets{h, 3, []Mount{{Path: "/m", UFS: "mem://m", Options: map[string]string{"k": "v"}, Secrets: []string{"k"}}}, []AccessKey{{"id", "u", "s", 4}}, true},
		PutObject{h, "/b/f\xff", 9, 8, 7, []byte("content"), 6, []int64{5, 4}, 0o600, []byte("d"), true, true, 3, Retention{true, 4}, true, true},
		StartMultipart{h, "/b/f", []byte("d")},
		AddPart{h, "/b/f", 9, UploadedPart{1, 2, 3, 4, 5, []byte("d")}},
		BeginPart{h, "/b/f", 9, 8, "t", "u"},
		AbortMultipart{h, "/b/f", 9, 8},
		AddAccessKey{h, AccessKey{"id", "u", "s", 4}},
		RemoveAccessKey{h, "id"},
		ApplyList{h, 9, []ListedChange{{8, Delete{Path: "/d/f"}, 7, 6, []Expectation{{"/d/f", 5, 4, 3, new(uint32(0)), "o", "g"}}}}, []string{"/d"}, 2},
		RevokeGrants{h, 9, "/d"},
	}
}

// TestEncode: every command comes back as it was, and always has the same bytes.
func TestEncode(t *testing.T) {
	seen := map[string]bool{}
	for _, c := range everyCommand() {
		b := c.Encode()
		got, err := decode(b)
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%#v\ncame back as %#v, %v", c, got, err)
		}
		if again := encode(c); string(again) != string(b) {
			t.Errorf("%#v has two encodings", c)
		}
		for i := range reflect.TypeOf(c).NumField() {
			if reflect.ValueOf(c).Field(i).IsZero() {
				t.Errorf("%T.%s is not tried", c, reflect.TypeOf(c).Field(i).Name)
			}
		}
		seen[c.name()] = true
	}
	if len(seen) != 45 {
		t.Errorf("%d commands are tried: %v", len(seen), seen)
	}
}

// TestCommandBytes: journals hold these bytes, of each command with all fields set and with none. A new field changes only its own line.
func TestCommandBytes(t *testing.T) {
	pinned := string(readFile(t, "testdata/commands.txt"))
	for _, c := range everyCommand() {
		zero := reflect.Zero(reflect.TypeOf(c)).Interface().(command)
		if line := fmt.Sprintf("%s %x %x\n", c.name(), encode(c), encode(zero)); !strings.Contains(pinned, line) {
			t.Errorf("testdata/commands.txt lacks the line\n%s", line)
		}
	}
}

// TestRecords: what is stored comes back whole.
func TestRecords(t *testing.T) {
	n := Inode{ID: idOf(5), ParentID: idOf(4), Name: "n", Dir: true, Length: 1, BlockSize: 2, Mode: 3, Owner: "o", Group: "g",
		CreateTime: 4, ModTime: 5, AccessTime: 6, StatusTime: 10, Completed: true, Persistence: Lost, Version: "v", Weak: true, MountID: 7,
		ChildrenLoaded: true, SyncTime: 8, Children: 9, Symlink: "to", ACL: []ACLEntry{{ACLOwningGroup, "", 5, false}},
		DefaultACL: []ACLEntry{{ACLNamedUser, "u", 7, true}}, Xattr: map[string][]byte{"a": {1}}, Outdated: "w", Withheld: true, FollowedLink: "../t"}
	if got := decodeInode(n.ParentID, n.Name, marshal(inodeRecord(&n)), nil); !reflect.DeepEqual(*got, n) {
		t.Errorf("%+v came back as %+v", n, *got)
	}
	m := Mount{ID: 1, Path: "/m", UFS: "mem://m", ReadOnly: true, Shared: true, Options: map[string]string{"k": "v"}, Secrets: []string{"k"},
		Policy: Policy{WriteNone, ReadConsistent, 5, ActionFree, 6}, Intents: []Intent{{From: "d", To: "e"}, {"f", "", true, 5}}}
	r := Result{Inode: n, Path: "/n", Removed: []int64{idOf(3), idOf(9)}, Unreaped: true, Mount: m, Changed: 4, Job: 5, Reserved: 6}
	if got := resultOf(resultRecord(&r)); !reflect.DeepEqual(*got, r) {
		t.Errorf("%+v came back as %+v", r, *got)
	}
	j := Job{1, JobKind(1), "/d", JobOptions{1, 2, 3, 4, 5, true, true, 6, "\x00\xff", "w1,w2", "/e\xff", WriteThrough, WriteAsyncThrough, 0o22}, "u", 2, 3, JobCanceled, "why", JobProgress{"/d/f", 1, 2, 3, 4, 5, []JobFailure{{"/d/e", "why"}}}}
	if got := jobOf(jobRecord(j)); !reflect.DeepEqual(got, j) {
		t.Errorf("%+v came back as %+v", j, got)
	}
	e := errorOf(errorRecord(errNotExist("op", "/p")))
	if e.Text != `Path "/p" does not exist.` || e.Err.Op != "op" || e.Err.Path != "/p" || e.Err.Err != syscall.ENOENT {
		t.Errorf("the error came back as %+v, %+v", e, e.Err)
	}
	if e := errorOf(errorRecord(errors.New("plain"))); e.Err.Err != syscall.EIO || e.Text != "plain" {
		t.Errorf("a plain error came back as %+v", e)
	}
	st := state{2, 1, 2, 3, 4, 5, 6, 7, 8, sum{9, 10}, logState{true, 11, 12, 13, true}, sessionSetOf([]uint64{7}), sessionSetOf([]uint64{18}), newGrantSet([]Grant{{"/d", 16, 17}}), 12, SecretsState{14, true, 15}}
	if got := stateOf(stateRecord(st)); !reflect.DeepEqual(got, st) {
		t.Errorf("%+v came back as %+v", st, got)
	}
}

// FuzzDecode: whatever is in the log, decode does not panic, and what it takes it
// takes whole; applying it leaves a store that Check is content with.
func FuzzDecode(f *testing.F) {
	for _, c := range everyCommand() {
		f.Add(encode(c))
	}
	for _, cmd := range randomLog(f, rand.New(rand.NewPCG(11, 12)), 20) {
		f.Add(cmd)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decode(b)
		if err != nil {
			return
		}
		again, err := decode(encode(c))
		if err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("%#v came back as %#v, %v", c, again, err)
		}
		s := open(t, t.TempDir())
		s.Apply(1, [][]byte{AddMount{Path: "/", UFS: "mem://root"}.Encode(), CreateFile{Path: "/d/f", Recursive: true}.Encode()})
		s.Apply(2, [][]byte{b})
		if err := s.Check(); err != nil {
			t.Errorf("after %#v: %v", c, err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestRaiseFormat: the database and its images say what a reader must know, from the command on.
func TestRaiseFormat(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	if s.Format() != firstFormat || imageOf(t, s)[len(imageMagic)+3] != firstFormat {
		t.Errorf("a new store has format %d", s.Format())
	}
	s.Apply(1, [][]byte{RaiseFormat{Format: 3, Program: "1.2"}.Encode(), RaiseFormat{Format: 2}.Encode()})
	image := imageOf(t, s)
	if s.Format() != 3 || image[len(imageMagic)+3] != 3 {
		t.Errorf("the format is %d after it was raised to 3", s.Format())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	other := open(t, t.TempDir())
	if err := other.Restore(bytes.NewReader(image)); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Store{open(t, dir), other} {
		if s.Format() != 3 {
			t.Errorf("the format is %d when it is read again", s.Format())
		}
	}
}

// TestNewerFormat: what a newer program wrote is refused by its name, and stays as it is.
func TestNewerFormat(t *testing.T) {
	const program = "99.1"
	wantNewer := func(err error, what string) {
		t.Helper()
		if !errors.Is(err, syscall.EPROTONOSUPPORT) || !strings.Contains(err.Error(), what) {
			t.Errorf("the error is %v, not about %q", err, what)
		}
	}
	s := open(t, t.TempDir())
	log := [][]byte{CreateFile{Path: "/f"}.Encode(), RaiseFormat{Format: Format + 1, Program: program}.Encode()}
	before := s.Hash()
	for index := range uint64(2) {
		for _, result := range s.Apply(index+1, log) {
			err, _ := result.(error)
			wantNewer(err, "written by goosefs 99.1")
		}
	}
	<-s.Failed()
	wantNewer(s.Err(), "The journal")
	if s.Hash() != before || s.LastApplied() != 0 {
		t.Error("commands before the one that is not known were applied")
	}

	image := imageOf(t, open(t, t.TempDir()))
	image[len(imageMagic)+3] = Format + 1
	wantNewer(s.Restore(bytes.NewReader(image)), "The image")

	newer := open(t, t.TempDir())
	newer.options.Program = program
	newer.state.format = Format + 1
	newer.Apply(1, nil)
	if err := newer.Close(); err != nil {
		t.Fatal(err)
	}
	wantNewer(CheckFormat(filepath.Dir(newer.path)), "written by goosefs 99.1")
	wantNewer(CheckImage(bytes.NewReader(image)), "The image")
	running, _ := os.ReadFile(s.path)
	if err := CheckFormat(filepath.Dir(s.path)); err != nil || peekState(bytes.NewReader(running)) == nil || peekState(bytes.NewReader(running[:5000])) != nil {
		t.Errorf("the state of an open database is not found, or that of a damaged one is: %v", err)
	}
	_, err := Open(filepath.Dir(newer.path), Options{})
	wantNewer(err, "written by goosefs 99.1")
}

// TestBefore reads what earlier commits of the program wrote: a log of every kind of command that they knew, and the image of the
// state that the log made, in testdata/before. Both must give the state that they gave then.
func TestBefore(t *testing.T) {
	logs, err := filepath.Glob("testdata/before/*/log")
	if err != nil || len(logs) == 0 {
		t.Fatalf("nothing is there: %v", err)
	}
	for _, name := range logs {
		dir := filepath.Dir(name)
		t.Run(filepath.Base(dir), func(t *testing.T) { readBefore(t, dir) })
	}
}

func readBefore(t *testing.T, dir string) {
	log := readLog(t, filepath.Join(dir, "log"))
	want := strings.TrimSpace(string(readFile(t, filepath.Join(dir, "state"))))

	applied := open(t, t.TempDir())
	applied.Apply(uint64(len(log)), log)
	restored := open(t, t.TempDir())
	packed, err := gzip.NewReader(bytes.NewReader(readFile(t, filepath.Join(dir, "image.gz"))))
	if err == nil {
		err = restored.Restore(packed)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*Store{"the log": applied, "the image": restored} {
		if err := s.Check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := stateText(t, s); got != want {
			t.Errorf("%s gives\n%s\nit gave\n%s", name, got, want)
		}
	}
}

// stateText is the hash of a state, and its inodes.
func stateText(t *testing.T, s *Store) string {
	text := fmt.Sprintf("%x after %d commands\n", s.Hash().Sum, s.Hash().Commands)
	var visit func(dir int64, at string)
	visit = func(dir int64, at string) {
		list, err := s.List(dir, "", 0)
		if err != nil {
			t.Fatal(err)
		}
		for i := range list {
			text += describeAll(ChildPath(at, list[i].Name), &list[i]) + "\n"
			if list[i].Dir {
				visit(list[i].ID, ChildPath(at, list[i].Name))
			}
		}
	}
	visit(RootID, "/")
	return strings.TrimSpace(text)
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// readLog reads commands, one a line.
func readLog(t *testing.T, name string) (log [][]byte) {
	for line := range strings.Lines(string(readFile(t, name))) {
		cmd, err := base64.StdEncoding.DecodeString(strings.TrimSpace(line))
		if err != nil {
			t.Fatal(err)
		}
		log = append(log, cmd)
	}
	return log
}
