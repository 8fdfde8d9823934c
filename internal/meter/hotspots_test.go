package meter

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

// One directory is polled, and a tree is walked whose directories each cost one request. Both are named, whatever the order.
func TestBusiest(t *testing.T) {
	var requests []BusyDirectory
	for i := range 50_000 {
		requests = append(requests, BusyDirectory{fmt.Sprintf("data/images/%d/%d", i/100, i), 1, 1})
	}
	for i := range 20_000 {
		requests = append(requests, BusyDirectory{"logs/today", 1, int64(i % 2)})
	}
	requests = append(requests, BusyDirectory{"rare/dir", 3, 0})
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })
	var c Hotspots
	for _, d := range requests {
		if c.Add(d); len(c.dirs) > mostKept {
			t.Fatalf("it keeps %d directories", len(c.dirs))
		}
	}
	if got, want := c.Busiest(), []BusyDirectory{{"data/images", 50_000, 50_000}, {"logs/today", 20_000, 10_000}, {"", 3, 0}}; !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if c.Clear(); len(c.Busiest()) != 0 {
		t.Errorf("after Clear: %v", c.Busiest())
	}
}
