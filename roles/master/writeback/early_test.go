package writeback

import (
	"slices"
	"testing"

	"goosefs/internal/wire/clusterpb"
)

func TestEarlyUploadIsGivenUp(t *testing.T) {
	var reconsidered []uint64
	e := &EarlyUploads{stores: newStores(t.Context(), Options{}), reconsider: func(seq uint64) { reconsidered = append(reconsidered, seq) }}
	first, second := e.of(1), e.of(2)
	e.giveUp(1)
	if first.ctx.Err() == nil || second.ctx.Err() != nil || !slices.Equal(reconsidered, []uint64{1}) {
		t.Errorf("the uploads end with %v and %v, and the schedule hears of %v", first.ctx.Err(), second.ctx.Err(), reconsidered)
	}
	e.forget(2)
	if second.ctx.Err() == nil || !slices.Equal(e.all(), []uint64{1}) {
		t.Errorf("a forgotten upload ends with %v, and %v are left", second.ctx.Err(), e.all())
	}
}

func TestPartsMayLandUntilAllHaveReceipts(t *testing.T) {
	e := &EarlyUploads{stores: newStores(t.Context(), Options{}), inherited: 1}
	if !e.mayGetParts(1) || e.mayGetParts(2) {
		t.Error("of the uploads without parts, exactly the former leader's may get some")
	}
	part := newEarlyPart(&clusterpb.EarlyPart{Size: 1})
	e.of(2).parts[0] = part
	if !e.mayGetParts(2) {
		t.Error("a part in flight cannot land")
	}
	part.receipt = "r"
	close(part.over)
	if e.mayGetParts(2) {
		t.Error("a part with a receipt may still land")
	}
}
