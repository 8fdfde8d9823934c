package draft

import (
	"goosefs/internal/extent"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// The next process knows what all entries say, however often the journal was written anew or ended in half a line.
func TestJournalSaysWhatWasNoted(t *testing.T) {
	dir, random, want := t.TempDir(), rand.New(rand.NewPCG(1, 2)), make(map[int64]*state)
	for process := range 30 {
		j, got, err := openJournal(dir)
		if err != nil || !reflect.DeepEqual(got, want) {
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
