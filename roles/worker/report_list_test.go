package worker

import (
	"slices"
	"testing"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

func TestShortFormOfAReport(t *testing.T) {
	var page clusterpb.WorkerReport
	var last int64
	for i, file := range []int64{5, 3, 4} {
		state := blockcache.BlockState{FileID: file<<24 | wire.BlockMask, Index: int64(i), Bytes: file}
		last = appendToList(&page, last, blockcache.BlockDetail{BlockState: state, Tier: i / 2})
	}
	l := page.GetLists()
	if len(l) != 2 || !slices.Equal(l[0].Steps, []int64{5 << 24, -2<<24 + 1}) || !slices.Equal(l[0].Bytes, []int64{5, 3}) ||
		l[1].Tier != 1 || !slices.Equal(l[1].Steps, []int64{4<<24 + 2}) {
		t.Error(l)
	}
}
