package raftlog

import "testing"

// The oldest segment that is left may begin with a mark that is older than its entries: those between were in a
// segment that is deleted since. That is no gap.
func TestSegmentThatBeginsWithAnOldMark(t *testing.T) {
	const segment = 64 << 10
	j := newJournal(t)
	must(t, j.save(stateOf(1, 20), entriesOf(1, 2, 20, make([]byte, segment/16)))) // fills the first segment: the next begins
	must(t, j.mark(stateOf(1, 20), markAt(1, 10)))
	must(t, j.save(stateOf(1, 30), entriesOf(1, 21, 30, make([]byte, 8))))
	must(t, j.mark(stateOf(1, 30), markAt(1, 25)))
	must(t, j.drop(25))
	must(t, j.release())
	s, err := surveyJournal(j.path, false)
	if err != nil || s.mark.GetIndex() != 25 || len(s.entries) != 5 {
		t.Fatalf("%d entries behind the mark at %d, %v", len(s.entries), s.mark.GetIndex(), err)
	}
	again, err := openJournal(j.log, s, hooks{})
	must(t, err)
	must(t, again.release())
}
