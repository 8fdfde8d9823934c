package objects

import (
	"fmt"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
)

func TestWhatFitsIntoTheCache(t *testing.T) {
	room := cacheRoom{capacity: 400, largest: 100}
	for c, want := range map[[3]int64]bool{ // length, beside, block size
		{200, 0, 50}: true, {201, 0, 50}: false, {50, 150, 50}: true, {50, 151, 50}: false, {50, 0, 64}: true, {51, 0, 64}: false,
	} {
		if room.fits(c[0], c[1], c[2]) != want {
			t.Errorf("%v fits: %t", c, !want)
		}
	}
}

func TestPartsCountUntilTheirUploadEnds(t *testing.T) {
	var a admissions
	var ended int64
	admit := func(upload int64) bool {
		return a.admit(uploadKey{id: upload}, 10, func(beside int64) bool { return beside+10 <= 20 }, func(u uploadKey) bool { return u.id != ended })
	}
	if !admit(1) || !admit(2) || admit(2) {
		t.Error("two parts fit, and no third")
	}
	if ended = 1; !admit(2) || admit(3) {
		t.Error("the room of an upload that has ended is free once")
	}
}

func TestStalledUploadsGiveWay(t *testing.T) {
	stalled := []idleUpload{{idle: 1, bytes: 30}, {idle: 3, bytes: 0}, {idle: 9, bytes: 10}, {idle: 2, bytes: 20}}
	for held, want := range map[int64]string{60: "[9ns]", 80: "[9ns 2ns]", 81: "[9ns 2ns 1ns]"} {
		workers := []*clusterpb.WorkerStatus{{Live: true, Tiers: []*clusterpb.TierUsage{{Quota: 100, Used: 100, Evictable: 100 - held}}}}
		var got []time.Duration
		for _, u := range chooseAborted(stalled, 5, workers) {
			got = append(got, u.idle)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("with %d bytes held %v are aborted, want %s", held, got, want)
		}
	}
}
