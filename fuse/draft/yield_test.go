package draft

import (
	"testing"

	"goosefs/internal/client"
)

// A truncation that the masters have applied is in nobody's way, though its answer has not come.
func TestAppliedTruncationNeedsNoAnswer(t *testing.T) {
	f := New(nil, Options{Dir: t.TempDir()}).Open(client.Info{ID: 1, Number: 1, Length: 100})
	if err := f.Truncate(0); err != nil {
		t.Fatal(err)
	}
	f.turn, f.doubt = &turn{}, &doubt{Patch: client.Patch{Bytes: client.NewBytes{ID: 7}}}
	inTheWay := func(applied int64) bool {
		declined, _ := f.Yield(t.Context(), client.Demand{Growth: true, Timed: true, Applied: []int64{applied}})
		return declined
	}
	if !inTheWay(6) || inTheWay(7) {
		t.Errorf("in the way after another patch: %v, after its own: %v", inTheWay(6), inTheWay(7))
	}
	if f.Written = f.Written.Add(0, 10); !inTheWay(7) {
		t.Error("bytes that the patch lacks are passed over")
	}
}
