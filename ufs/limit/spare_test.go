package limit

import (
	"math"
	"net/http"
	"testing"
	"time"
)

func TestSpare(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		name   string
		limits Limits
		before func(*Line)
		want   int
	}{
		{"no limits", Limits{}, nil, math.MaxInt},
		{"half of the connections", Limits{Connections: 32}, nil, 16},
		{"never the only one", Limits{Connections: 1}, nil, 0},
		{"a rate", Limits{Requests: 200}, nil, 10},
		{"a low rate", Limits{Requests: 0.5}, nil, 1},
		{"a request would wait", Limits{Requests: 200}, func(l *Line) { l.reserve(now) }, 0},
		{"the source asked for a pause", Limits{}, func(l *Line) { l.refused(now, time.Second) }, 0},
		{"a bandwidth", Limits{Bandwidth: 10e6}, nil, 5},
		{"which is used up", Limits{Bandwidth: 10e6}, func(l *Line) { l.in.reserve(now, 2e6) }, 0},
		{"the least of all", Limits{Connections: 8, Requests: 200, Bandwidth: 10e6}, nil, 4},
	} {
		l := NewLine(&http.Transport{}, c.limits, 0, nil)
		if c.before != nil {
			c.before(l)
		}
		if got := l.spare(now, 100e3); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
