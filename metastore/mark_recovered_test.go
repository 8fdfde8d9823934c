package metastore

import (
	"errors"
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
