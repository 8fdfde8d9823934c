package plan

import (
	"fmt"
	"maps"
	"time"

	"github.com/robfig/cron/v3"
)

// When says when a DataLoad or a DataBackup runs, and for how long it is remembered.
type When struct {
	Policy   string `json:"policy"` // Once, Cron or OnEvent
	Schedule string `json:"schedule"`
	After    *struct {
		Kind      string `json:"kind"`
		Name      string `json:"name"`
		Namespace string `json:"namespace"`
	} `json:"runAfter"`
	TTL *int64 `json:"ttlSecondsAfterFinished"`
}

// WhenOf reads that from the spec of either, and returns the rest, which says what is done.
func WhenOf(spec map[string]any) (w When, rest map[string]any, err error) {
	if err := decode(spec, &w); err != nil {
		return w, nil, fmt.Errorf("spec: %w", err)
	}
	rest = maps.Clone(spec)
	for _, name := range []string{"policy", "schedule", "runAfter", "ttlSecondsAfterFinished"} {
		delete(rest, name)
	}
	switch w.Policy {
	case "", "Once":
	case "Cron":
		if _, err := cron.ParseStandard(w.Schedule); err != nil {
			return w, rest, fmt.Errorf("spec.schedule: %w; write e.g. 0 3 * * * for each night at three", err)
		}
	case "OnEvent":
		return w, rest, fmt.Errorf("spec.policy: OnEvent: there are Once and Cron; with runAfter a DataLoad waits for another one")
	default:
		return w, rest, fmt.Errorf("spec.policy: %s: write Once or Cron", w.Policy)
	}
	if w.After != nil && (w.After.Kind != "DataLoad" && w.After.Kind != "DataBackup" || w.After.Name == "") {
		return w, rest, fmt.Errorf("spec.runAfter: %s %s: it can wait for a DataLoad or a DataBackup; write its kind and name", w.After.Kind, w.After.Name)
	}
	return w, rest, nil
}

// Next is how long it is until the next run; 0: now. last is when it ran last, or when the object was made.
func (w When) Next(last, now time.Time) time.Duration {
	schedule, err := cron.ParseStandard(w.Schedule)
	if err != nil {
		return 0
	}
	return max(0, schedule.Next(last).Sub(now))
}
