package console

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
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

type configuration struct {
	Masters, Workers []string // addresses
	Process          string   // the one that is shown
	Filter           string
	Answered         bool
	Set, Defaults    []property
}

type property struct {
	*clusterpb.ProcessProperty
	Meaning string
}

// Origin is the source in short: the name of a file or variable, the command line, or the default.
func (p property) Origin() string {
	kind, detail, found := strings.Cut(strings.TrimSuffix(p.Source, ")"), " (")
	if !found {
		return strings.ToLower(kind)
	}
	return path.Base(detail)
}

var errNoProcess = errors.New("no master or live worker of this cluster has that address")

// configuration shows what goosefs getConf --master --source does, of any master or worker. Every user may ask that.
func (c *Console) configuration(ctx context.Context, v *visit) (any, error) {
	page := configuration{Process: cmp.Or(v.query.Get("process"), v.quorum.Self), Filter: strings.TrimSpace(v.query.Get("filter"))}
	for _, m := range v.quorum.Masters {
		page.Masters = append(page.Masters, m.Address)
	}
	if v.quorum.Leader != "" {
		workers, _ := c.own.Workers(ctx) // without them there are the masters
		for _, w := range workers {
			if w.Live {
				page.Workers = append(page.Workers, doctor.AddressOf(w))
			}
		}
	}
	if !slices.Contains(slices.Concat(page.Masters, page.Workers, []string{v.quorum.Self}), page.Process) { // no visitor chooses whom a master calls
		return page, errNoProcess
	}
	p, err := c.own.Process(ctx, page.Process)
	page.Answered = err == nil
	meanings := make(map[string]string)
	for _, row := range conf.Table() {
		meanings[row.Name] = cmp.Or(row.Ignored, row.Meaning)
	}
	for _, x := range p.GetProperties() {
		switch row := (property{x, meanings[x.Name]}); {
		case !strings.Contains(strings.ToLower(x.Name+"="+x.Value), strings.ToLower(page.Filter)):
		case x.Source == "DEFAULT":
			page.Defaults = append(page.Defaults, row)
		default:
			page.Set = append(page.Set, row)
		}
	}
	return page, err
}
