package console

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/doctor"
)

const (
	checkupEvery  = 5 * time.Second // at most, and only while somebody looks
	checkupWait   = 2 * time.Second // of a page, for a checkup that it cannot do without
	checkupWithin = 2 * time.Minute
)

// checkup is what takes a call to every process, so all visitors share it.
type checkup struct {
	situation string // see [checkups.latest]
	ended     time.Time
	fresh     time.Duration // for how long; a slow checkup is repeated less often
	findings  []doctor.Finding
	failure   error // of the checks that could not be made
	meanGet   int64 // bytes of a request to a source; 0: none was counted
}

// checkups runs the doctor, one checkup at a time, and keeps the last result.
type checkups struct {
	check func() checkup

	mu      sync.Mutex
	last    *checkup
	running chan struct{} // closed when the checkup under way has ended; nil: there is none
}

func newCheckups(ctx context.Context, f *client.FS, cfg *conf.Conf, watch *sourceWatch) *checkups {
	return &checkups{check: func() (c checkup) {
		ctx, cancel := context.WithTimeout(ctx, checkupWithin)
		defer cancel()
		c.findings, c.failure = doctor.Diagnose(ctx, f, cfg)
		if report, err := f.SourceReport(ctx); err == nil { // else the doctor has failed, too
			watch.observe(report, time.Now())
		}
		c.meanGet = watch.meanGet()
		return c
	}}
}

// latest is a recent checkup of the present situation, which names the processes that answer. It is nil if that takes too long.
func (d *checkups) latest(ctx context.Context, situation string) *checkup {
	ctx, cancel := context.WithTimeout(ctx, checkupWait)
	defer cancel()
	for {
		last, running := d.look(situation)
		if last != nil {
			return last
		}
		select {
		case <-running:
		case <-ctx.Done():
			return nil
		}
	}
}

// look starts a checkup if one is due. The one before is good enough meanwhile, unless it is much older.
func (d *checkups) look(situation string) (last *checkup, running <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last != nil && d.last.situation == situation && time.Since(d.last.ended) < 3*d.last.fresh {
		last = d.last
	}
	if d.running == nil && (last == nil || time.Since(last.ended) >= last.fresh) {
		d.running = make(chan struct{})
		go d.run(situation)
	}
	return last, d.running
}

func (d *checkups) run(situation string) {
	began := time.Now()
	c := d.check()
	c.situation, c.ended, c.fresh = situation, time.Now(), max(checkupEvery, 4*time.Since(began))
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.running)
	d.last, d.running = &c, nil
}

// findingsFor are the findings as a visitor may see them, problems before hints. What could not be checked is a problem only if no
// other one explains it.
func findingsFor(seesAll bool, findings []doctor.Finding, failure error) (problems, hints []doctor.Finding) {
	if failure != nil && !slices.ContainsFunc(findings, func(f doctor.Finding) bool { return !f.Hint }) {
		first, _, _ := strings.Cut(failure.Error(), "\n")
		findings = append(slices.Clip(findings), doctor.Finding{Problem: "Some checks could not be made: " + first, Remedy: "To see all of them: goosefs fsadmin doctor"})
	}
	for _, f := range findings {
		if !seesAll && (hasPath(f.Problem) || hasPath(f.Remedy)) {
			f = doctor.Finding{Category: f.Category, Hint: f.Hint, Problem: "A finding names a path, so only superusers see it here.",
				Remedy: strings.TrimSpace("As a superuser, run: goosefs fsadmin doctor " + f.Category)}
		}
		if f.Hint {
			hints = append(hints, f)
		} else {
			problems = append(problems, f)
		}
	}
	return problems, hints
}
