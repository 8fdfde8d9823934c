package draft

import (
	"testing"

	"goosefs/internal/extent"
)

func TestPieceEnd(t *testing.T) {
	c := changes{Written: extent.Spans{{From: 0, To: 10}, {From: 20, To: 30}}, SentTo: 5}
	for size, want := range map[int64]int64{3: 8, 5: 20, 6: 21, 15: noEnd, 99: noEnd} {
		if got := c.pieceEnd(size); got != want {
			t.Errorf("%d bytes end at %d, want %d", size, got, want)
		}
	}
	c = changes{}
	const record = 3 * recordsEvery
	for at := int64(0); at < 3*record; at += record {
		c.write(extent.Span{From: at, To: at + record}, at, true)
	}
	for size, want := range map[int64]int64{1: record, record + 1: record, 2*record + 1: 2 * record, 3 * record: noEnd} {
		if got := c.pieceEnd(size); got != want {
			t.Errorf("%d appended bytes end at %d, want %d", size, got, want)
		}
	}
	if c = c.rest(2 * record); c.pieceEnd(1) != noEnd {
		t.Errorf("the last record is split at %d", c.pieceEnd(1))
	}
	c = changes{}
	for i := range int64(2 * mostSpans) {
		c.Written = c.Written.Add(2*i, 2*i+1)
	}
	if got := c.pieceEnd(1 << 20); got != 2*mostSpans {
		t.Errorf("a piece of many spans ends at %d", got)
	}
}
