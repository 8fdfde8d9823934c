package metastore

import (
	"strings"
	"testing"
)

// play is run in which time passes between the steps, and "store NAME" carries out the first record about a name as a leader would.
func (s *logScene) play(script string) {
	s.t.Helper()
	for step := range strings.SplitSeq(script, "; ") {
		s.h.Time += 10
		name, stores := strings.CutPrefix(step, "store ")
		if !stores {
			s.run(step)
			continue
		}
		s.must(Advance{Steps: []Step{s.ClaimStep(s.first(name).Seq, "t")}})
		if !s.first(name).Claimed() {
			s.t.Fatalf("%s has to wait: %s", name, s)
		}
		s.must(Advance{Header: s.h, Steps: []Step{{Seq: s.first(name).Seq, Kind: Settle, Token: "t", Version: "v"}}})
	}
}

func TestConflictHoldsBackOnlyWhatDependsOnIt(t *testing.T) {
	const (
		conflict   = "put c.json; park c.json; "
		checkpoint = "mkdir k; store k; put k/m; store k/m; "
	)
	for script, want := range map[string]string{
		// Renames, and what says that a directory is complete.
		conflict + "mv d e":                                       "put c.json, move e from d",
		conflict + "large d/part; mv d e":                         "put c.json, put d/part, [move e from d]",
		conflict + "touch d/_SUCCESS":                             "put c.json, put d/_SUCCESS",
		conflict + "touch d/done":                                 "put c.json, put d/done",
		conflict + "touch _SUCCESS":                               "put c.json, [put _SUCCESS]",
		conflict + "touch done; mv d e":                           "put c.json, [put done], move e from d",
		"put d/c; park d/c; mv d e; put t; mv t latest":           "put d/c, [move e from d], [put latest]",
		checkpoint + "put d/c; park d/c; mv d e; mv k l":          "put d/c, [move e from d], move l from k",
		checkpoint + "put d/c; park d/c; mv d e; touch k/done":    "put d/c, [move e from d], put k/done",
		checkpoint + "put d/c; park d/c; touch d/x; touch k/done": "put d/c, [put d/x], put k/done",

		// Removals of what is newer than the conflict.
		conflict + checkpoint + "rm k/m":             "put c.json, remove k/m@v",
		conflict + checkpoint + "rm k":               "put c.json, tree k",
		conflict + checkpoint + "put next; rm k/m":   "put c.json, put next, [remove k/m@v]",
		conflict + checkpoint + "put c.json; rm k/m": "put c.json, remove k/m@v",

		// The conflict may be in the successor.
		conflict + "rm old":                                            "put c.json, [remove old@v0]",
		conflict + "rm d":                                              "put c.json, [tree d]",
		checkpoint + "put d/m; park d/m; rm k/m":                       "put d/m, [remove k/m@v]",
		checkpoint + "put d/m; park d/m; put d/n; store d/n; rm k":     "put d/m, [tree k]",
		"put d/m; park d/m; " + checkpoint + "mv d e; rm k/m":          "put d/m, [move e from d], [remove k/m@v]",
		"put a.pt; park a.pt; put b.pt; store b.pt; put a.pt; rm b.pt": "put a.pt, [remove b.pt@v]",

		// A checkpoint in two directories.
		"mkdir w; store w; put w/1.h5; store w/1.h5; put d/2.h5; park d/2.h5; put w/2.h5; store w/2.h5; rm w/1.h5": "put d/2.h5, [remove w/1.h5@v]",
		"mkdir w; store w; put w/3; store w/3; put d/2; park d/2; put w/4; store w/4; rm w/3":                      "put d/2, remove w/3@v",

		// The stored pointer may name what is removed, as long as its next version waits.
		checkpoint + "large c; park c; put d/l; large k/n; store k/n; rm k/m": "put c, [put d/l], [remove k/m@v]",

		// The attributes of a directory.
		"put d/c; park d/c; chmod d":                     "put d/c, attributes d",
		"put d/c; park d/c; chmod d; store d; put d/new": "put d/c, put d/new",

		// Another job, which replaces its old output.
		checkpoint + "put k/c; park k/c; put d/new; store d/new; rm d/old":                 "put k/c, remove d/old@d0",
		checkpoint + "put k/c; park k/c; as two; put d/new; store d/new; as one; rm d/old": "put k/c, [remove d/old@d0]",
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			s := newLogScene(t)
			s.must(RaiseFormat{Format: Format})
			s.play(script)
			if got := s.String(); got != want {
				t.Errorf("the log is %q, want %q", got, want)
			}
		})
	}
}

// A file that is found late in the store is not new.
func TestFoundFileOutlivesItsSuccessor(t *testing.T) {
	s := newLogScene(t)
	s.must(RaiseFormat{Format: overtakeFormat})
	s.play("put ck-2; park ck-2")
	s.h.Time += 10
	s.must(LoadEntries{Header: s.h, Dir: "/", DirID: RootID, Entries: []Entry{{Name: "ck-1", Length: 1, ModTime: 1, Version: "v"}}})
	s.play("rm ck-1")
	if got, want := s.String(), "put ck-2, [remove ck-1@v]"; got != want {
		t.Errorf("the log is %q, want %q", got, want)
	}
}

// Masters of older versions apply the same log, and the leader's decision may be out of date when it is applied.
func TestOnlyAFittingOvertakeStartsARecord(t *testing.T) {
	s := newLogScene(t)
	s.play("put c; park c; touch d/done; put d/f; touch d/_SUCCESS")
	done := s.first("d/done")
	starts := func(step Step) bool {
		s.must(Advance{Steps: []Step{step}})
		r, _ := s.Record(step.Seq)
		return r.Claimed()
	}
	if step := s.ClaimStep(done.Seq, "t"); step.Kind != Claim || starts(step) {
		t.Errorf("before the format is raised: %+v", step)
	}
	s.must(RaiseFormat{Format: overtakeFormat})
	if starts(Step{Seq: done.Seq, Kind: Claim, Token: "t"}) {
		t.Error("a Claim has passed a conflict")
	}
	if step := s.ClaimStep(s.first("d/_SUCCESS").Seq, "t"); starts(step) {
		t.Errorf("a marker has passed its files: %+v", step)
	}
	s.play("mv d e")
	if move := s.first("e"); starts(Step{Seq: move.Seq, Kind: Overtake, Token: "t", Source: move.identity()}) {
		t.Error("a move has passed a record on its names")
	}
	step := s.ClaimStep(done.Seq, "t")
	stale := step
	stale.Source = s.first("c").identity()
	if starts(stale) || !starts(step) {
		t.Errorf("%+v: %s", step, s)
	}
}
