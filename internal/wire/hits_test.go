package wire

import "testing"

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
