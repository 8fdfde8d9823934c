package metastore

import "testing"

func TestSkippedIDsStaySkipped(t *testing.T) {
	dir := t.TempDir()
	next := func(skip uint64) int64 {
		s, err := Open(dir, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		before := s.mu.state.nextContainer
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
