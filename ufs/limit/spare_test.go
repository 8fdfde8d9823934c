package limit

import (
	"math"
	"net/http"
	"testing"
)

func TestSpare(t *testing.T) {
	for _, c := range []struct {
		name   string
		limits Limits
		want   int
	}{
		{"no limits", Limits{}, math.MaxInt},
		{"half of the connections", Limits{Connections: 32}, 16},
		{"never the only one", Limits{Connections: 1}, 0},
		{"a rate", Limits{Requests: 200}, 10},
		{"a low rate", Limits{Requests: 0.5}, 1},
		{"a bandwidth", Limits{Bandwidth: 10e6}, 5},
		{"the least of all", Limits{Connections: 8, Requests: 200, Bandwidth: 10e6}, 4},
	} {
		l := NewLine(&http.Transport{}, c.limits, 0, nil)
		meters := NewMeters()
		meters.mu.byMount[1] = &Meter{}
		l.CountOn(meters.mu.byMount[1])
		if got := meters.Spare(1, 100e3); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
