package wire

import (
	"testing"
	"time"
)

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
