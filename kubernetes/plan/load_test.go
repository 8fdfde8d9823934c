package plan

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestWhenOf(t *testing.T) {
	what := map[string]any{"dataset": map[string]any{"name": "d"}}
	for _, c := range []struct{ name, key, value, wrong string }{
		{"always there", "x", "", ""}, {"once", "policy", "Once", ""}, {"no schedule", "policy", "Cron", "write e.g. 0 3 * * *"},
		{"events", "policy", "OnEvent", "there are Once and Cron"}, {"a slip", "policy", "Daily", "write Once or Cron"},
	} {
		_, _, err := WhenOf(map[string]any{"dataset": what["dataset"], c.key: c.value})
		if (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	w, rest, err := WhenOf(map[string]any{"dataset": what["dataset"], "policy": "Cron", "schedule": "0 3 * * *", "ttlSecondsAfterFinished": 60,
		"runAfter": map[string]any{"kind": "DataLoad", "name": "first"}})
	if err != nil || !reflect.DeepEqual(rest, what) || *w.TTL != 60 || w.After.Name != "first" {
		t.Errorf("got %+v, %v, %v", w, rest, err)
	}
	if _, _, err := WhenOf(map[string]any{"runAfter": map[string]any{"kind": "DataMigrate", "name": "x"}}); err == nil {
		t.Error("it waits for a kind that never completes")
	}
}

func TestNext(t *testing.T) {
	w := When{Policy: "Cron", Schedule: "0 3 * * *"}
	at := func(day, hour int) time.Time { return time.Date(2026, 5, day, hour, 0, 0, 0, time.UTC) }
	for _, c := range []struct {
		last, now time.Time
		want      time.Duration
	}{{at(1, 0), at(1, 1), 2 * time.Hour}, {at(1, 0), at(1, 3), 0}, {at(1, 3), at(1, 4), 23 * time.Hour}, {at(1, 3), at(9, 0), 0}} {
		if got := w.Next(c.last, c.now); got != c.want {
			t.Errorf("after %v at %v: %v, want %v", c.last, c.now, got, c.want)
		}
	}
}
