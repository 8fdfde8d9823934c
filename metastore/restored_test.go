package metastore

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
)

func TestMarkRecovered(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	s.Apply(1, [][]byte{CreateFile{Path: "/f"}.Encode()})
	next := s.Stats().NextContainer
	near, far, absurd := idOf(next+3*ReservedIDs), idOf(next+1<<25), idOf(1<<38)
	gap, err := s.PlanGap([]int64{far, absurd}, 12345, 1)
	if err != nil {
		t.Fatal(err)
	}
	if s.OfLaterRecovery(far) || !s.OfLaterRecovery(idOf(gap.To)) {
		t.Error("an old member mistakes which ids a recovery gives out")
	}
	var hashes [2]StateHash
	for i := range hashes {
		if err := errors.Join(s.MarkRecovered(gap), s.Check(), s.Close()); err != nil {
			t.Fatal(err)
		}
		s = open(t, dir)
		hashes[i] = s.Hash()
	}
	if hashes[0] != hashes[1] {
		t.Error("it cannot be repeated")
	}
	if !s.Reserved(near) || !s.Reserved(NextReserved(far)) || s.Reserved(idOf(next-1)) {
		t.Error("the wrong ids count as reserved")
	}
	result := s.Apply(2, [][]byte{ReserveIDs{}.Encode()})[0].(*Result)
	if result.Reserved < far+idGap<<containerShift || result.Reserved > absurd {
		t.Errorf("id %x follows a lost tail that reached %x", result.Reserved, far)
	}
	if err := s.MarkRecovered(Gap{To: lastFloor}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.PlanGap(nil, 0, 1); !errors.Is(err, syscall.EOVERFLOW) {
		t.Errorf("without ids left: %v", err)
	}
}

// A restore parks the files whose bytes workers had, closed or not. A recovery parks none: its workers keep their data.
func TestOnlyARestoreParksFilesWithoutBytes(t *testing.T) {
	for name, c := range map[string]struct {
		mark func(*Store) error
		want []string
	}{
		"restore":  {(*Store).MarkRestored, []string{"small ", "large lost", "empty ", "unclosed lost"}},
		"recovery": {func(s *Store) error { return s.MarkRecovered(Gap{}) }, []string{"small ", "large ", "empty "}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLogScene(t)
			s.run("put small; large large; touch empty; write unclosed-small")
			s.must(PublishFile{Header: s.h, Path: "/unclosed", Persist: true, ID: s.next, Length: 2 * OwnBytes, Withholding: WithheldOpen})
			if err := c.mark(s.Store); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, r := range s.Records(1) {
				got = append(got, fmt.Sprint(r.Name, " ", r.Park))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestSkippedIDsStaySkipped(t *testing.T) {
	dir := t.TempDir()
	next := func(skip uint64) int64 {
		s, err := Open(dir, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		before := s.state.nextContainer
		if err := s.SkipIDs(skip); err != nil {
			t.Fatal(err)
		}
		return before
	}
	first := next(3*restoreGap + 1000)
	if second := next(0); second != first+1000 {
		t.Errorf("the next container was %d, and is %d after a restart", first, second)
	}
}
