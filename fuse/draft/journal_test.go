package draft

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/test/stored"
)

// The next process knows what all entries say, however often the journal was written anew or ended in half a line.
func TestJournalSaysWhatWasNoted(t *testing.T) {
	dir, random, want := t.TempDir(), rand.New(rand.NewPCG(1, 2)), make(map[int64]*state)
	for process := range 30 {
		j, got, err := openJournal(dir)
		if err != nil || !reflect.DeepEqual(got.files, want) || got.damaged {
			t.Fatalf("process %d finds other files; %v", process, err)
		}
		j.most = random.Int64N(20_000)
		for range 100 {
			e := entry{File: random.Int64N(12)}
			switch s, kind := want[e.File], random.IntN(10); {
			case s == nil:
				want[e.File] = &state{Published: version{Path: "/a,\"Now\"\n"}}
				e.Now = want[e.File]
			case kind == 0:
				e.Forgotten = true
				delete(want, e.File)
			case kind < 3:
				s.Dirty, s.Written, e.Now = false, nil, s
			case kind < 6:
				s.Opens, e.Opens = 5*random.IntN(3), &s.Opens
			default:
				at := random.Int64N(100)
				e.Written = &extent.Span{From: at, To: at + 10}
				s.Edited = s.Edited || at != s.Length
				s.Written, s.Length, s.Dirty = slices.Clone(s.Written).Add(at, at+10), max(s.Length, at+10), true
			}
			if err := j.note(e); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := j.file.WriteAt([]byte(`{"File":1,"Forgotten":tr`), j.size); err != nil {
			t.Fatal(err)
		}
		j.close()
	}
}

// someLines is a journal in which file 2 has its last state behind all lines of file 1.
func someLines() (text []byte) {
	for _, number := range []int64{1, 2} {
		for _, e := range []entry{{Now: &state{form: form{Patches: true}}}, {Opens: new(1)}, {Written: &extent.Span{From: 10, To: 20}}} {
			e.File = number
			line, _ := e.line()
			text = append(text, line...)
		}
	}
	return text
}

func readAtTakeover(text []byte) contents {
	text = withoutHalfLine(text)
	return readJournal(text, len(text))
}

func TestEveryFlippedBitIsDamageOrHarmless(t *testing.T) {
	text := someLines()
	want, second := readAtTakeover(text), bytes.Index(text, []byte(`{"File":2`))
	for bit := range 8 * len(text) {
		damaged := bytes.Clone(text)
		damaged[bit/8] ^= 1 << (bit % 8)
		got := readAtTakeover(damaged)
		for number, s := range want.files {
			intact := !got.suspect[number] && reflect.DeepEqual(got.files[number], s)
			if !intact && (!got.damaged || !got.suspect[number] && got.files[number] != nil || number == 2 && bit/8 < second) {
				t.Fatalf("file %d is %+v in %s", number, got.files[number], damaged)
			}
		}
	}
	for end := range text {
		if readAtTakeover(text[:end]).damaged {
			t.Fatalf("the first %d bytes count as damaged", end)
		}
	}
}

// Behind the mark a power cut may leave anything.
func TestMarkTellsATornTailFromDamage(t *testing.T) {
	text := someLines()
	promised := bytes.Index(text, []byte(`{"File":2`))
	for at := range text {
		holed := bytes.Clone(text)
		clear(holed[at:min(at+30, len(text))])
		for _, left := range [][]byte{holed, text[:at]} {
			if got := readJournal(left, promised); got.damaged != (at < promised) {
				t.Fatalf("%q is damaged: %t", left, got.damaged)
			}
		}
	}
}

func TestTakeoverParksADamagedJournal(t *testing.T) {
	parent := t.TempDir()
	dir, known := filepath.Join(parent, FolderPrefix+"1"), map[int64]bool{1: true, 2: true}
	x := New(nil, Options{})
	must(t, x.Resume(dir, nil))
	for _, info := range []client.Info{{ID: 1, Path: "/lost"}, {ID: 2, Path: "/intact"}} {
		_, err := x.Open(info).WriteAt([]byte(info.Path), 0)
		must(t, err)
	}
	must(t, x.journal.close())
	text, err := os.ReadFile(x.journal.path)
	must(t, err)
	text[bytes.Index(text, []byte(`"To":5`))+5] ^= 1
	must(t, os.WriteFile(x.journal.path, text, 0o600))
	if x.journal.rewrite() != errDamagedJournal {
		t.Error("a rewrite hides the damage")
	}
	for process := range 2 {
		x = New(nil, Options{})
		must(t, x.Resume(dir, known))
		must(t, x.journal.close())
		if x.Number(1) != nil || x.Number(2) == nil || x.Number(2).Info().Length != 7 {
			t.Fatalf("process %d goes on with the wrong files", process)
		}
	}
	parked := wire.Unaccepted(parent)
	if len(parked) != 1 || len(parked[0].Writes) != 2 || parked[0].Writes[1].Path != "/lost" || !strings.Contains(parked[0].Error(), "damaged") {
		t.Fatalf("parked: %+v", parked)
	}
	for name, want := range map[string]string{journalName: string(text), "1": "/lost"} {
		if got, err := os.ReadFile(filepath.Join(parked[0].Folder, name)); string(got) != want {
			t.Errorf("%s has %q; %v", name, got, err)
		}
	}
}

// Whatever overwrites a part of a journal, a file that the next process goes on with has a state that it once had.
func FuzzJournal(f *testing.F) {
	text := someLines()
	f.Add(uint16(40), []byte{0})
	f.Add(uint16(0), []byte(`{"File":1,"Now":{"Unchanged":{"0":"AA=="}}}`+"\n"+`{"File":1,"Mapped":true,"Written":{"From":0,"To":9}}`+"\n"))
	f.Fuzz(func(t *testing.T, at uint16, other []byte) {
		readAtTakeover(other).saved()
		damaged := bytes.Clone(text)
		copy(damaged[int(at)%len(text):], other)
		if bytes.ContainsAny(other, "{}") { // they may make a line of release 0.7
			return
		}
		got := readJournal(damaged, len(text))
		for _, number := range []int64{1, 2} {
			s := cmp.Or(got.files[number], &state{})
			if !got.damaged && strings.Count(string(damaged), sumStart) == 6 && (s.Opens != 1 || s.Written.Bytes() != 10) {
				t.Errorf("file %d is %+v in %q", number, s, damaged)
			}
		}
	})
}

// A draft in a form of release 0.6 or older is left as it is while it is in use, and is forgotten otherwise.
func TestOldDraftsAreNotTakenOver(t *testing.T) {
	const published, opened = `"Published":{"Path":"/f","ID":1,"BlockSize":1048576}`, `{"File":1,"Opens":1}` + "\n"
	for line, old := range map[string]bool{
		`"Now":{` + published + `,"Based":0,"Patches":true}`:                  false,
		`"Now":{` + published + `}`:                                           true,
		`"Now":{` + published + `,"Patches":true,"Unnumbered":true}`:          true,
		`"Now":{` + published + `,"Patches":true,"Inherited":true}`:           true,
		`"Now":{` + published + `,"Patches":true,"Outdated":true}`:            true,
		`"Now":{` + published + `,"Patches":true,"Streamed":{"ID":5}}`:        true,
		`"New":{` + published + `,"Patches":true,"Unannounced":{"Mode":416}}`: true,
	} {
		for _, opens := range []string{"", opened} {
			dir, text := t.TempDir(), `{"File":1,`+line+"}\n"+opens
			must(t, os.WriteFile(dir+"/"+journalName, []byte(text), 0o600))
			x := New(nil, Options{})
			err := x.Resume(dir, map[int64]bool{1: true})
			if refused := old && opens != ""; errors.Is(err, ErrOldDraft) != refused || (x.Number(1) == nil) != old {
				t.Errorf("%s: %v, and resumed: %t", text, err, x.Number(1) != nil)
			} else if left, _ := os.ReadFile(dir + "/" + journalName); refused && string(left) != text {
				t.Errorf("%s has become %s", text, left)
			}
			must(t, x.End())
		}
	}
}

func TestKeysOfTheJournal(t *testing.T) {
	stored.CheckKeys[entry](t, "testdata/journal_keys.txt", "json")
}
