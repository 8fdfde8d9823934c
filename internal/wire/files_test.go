package wire

import (
	"testing"
	"time"
)

func TestBlockIDs(t *testing.T) {
	const file = 7<<24 | 0xFFFFFF
	for _, index := range []int64{0, 1, BlockMask - 1} {
		block := BlockID(file, index)
		if block != 7<<24+index || FileID(block) != file || BlockIndex(block) != index {
			t.Errorf("block %d of file %#x has the id %#x, which is block %d of file %#x", index, file, block, BlockIndex(block), FileID(block))
		}
	}
	if FileID(file) != file {
		t.Errorf("the file's own id %#x belongs to file %#x", file, FileID(file))
	}
}

func TestRatio(t *testing.T) {
	passed := HitsOfClients(map[string]int64{"Client.BytesReadLocal": 3300, "Client.BytesReadPassthrough": 3200})
	for c, want := range map[Hits]float64{
		{Read: 100, Misses: 100}: 0, {Read: 400, Misses: 100}: 0.75, {Read: 1, Misses: 100}: 0, {Passthrough: 5}: 1, passed.Plus(Hits{Misses: 100}): 0,
	} {
		if got, ok := c.Ratio(); got != want || !ok {
			t.Errorf("%+v: %v, %t, want %v", c, got, ok, want)
		}
	}
	if _, ok := (Hits{}).Ratio(); ok {
		t.Error("there is a ratio without reads")
	}
}

func TestReadaheadMakesNoHitsInLaterPeriods(t *testing.T) {
	var l HitLedger
	for i, period := range [][3]int64{{10, 100, 0}, {60, 0, 0}, {50, 0, 20}, {50, 10, 40}} {
		if got := l.Hits(period[0], period[1]); got != period[2] {
			t.Errorf("period %d: %d hits, want %d", i, got, period[2])
		}
	}
}

func TestShortageEnds(t *testing.T) {
	for name, c := range map[string]struct {
		Progress RoomProgress
		each     time.Duration // that a try takes
		tries    int
	}{
		"nothing is pending":       {NothingPending, quietPatience / 10, 10},
		"and each try takes long":  {NothingPending, time.Hour, leastTries + 1},
		"the store fails":          {StoreFails, StorePatience / 10, 10},
		"the store hangs":          {StoreFails, time.Minute, 1},
		"only others get the room": {RoomGained, time.Hour, mostTries},
	} {
		var s RoomShortage
		tries := 1
		for now := time.Unix(0, 0); s.goesOn(c.Progress, now.Add(-c.each), now) && tries <= mostTries; now = now.Add(c.each) {
			tries++
		}
		if tries != c.tries {
			t.Errorf("%s: %d tries, want %d", name, tries, c.tries)
		}
	}
}
