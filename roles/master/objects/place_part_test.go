package objects

import "testing"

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
