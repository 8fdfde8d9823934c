package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/shell"
)

type overview struct {
	Checked         bool // the doctor has answered
	Problems, Hints []shell.Finding

	Chart         chart
	MeanGet       int64 // bytes of a request to a source; 0: not known
	RequestsSaved int64 // at that size

	// These need a leader.
	Workers     workerSum
	Fleet       []fleetRow
	Files, Dirs int64
	Pending     *client.MountBacklog // nil: not known
	Risk        *risk                // nil: not known
}

// risk is the data that does not reach its source unless somebody acts.
type risk struct {
	Stranded  int64 // files whose only copy is on a worker that cannot serve it
	Parked    int64 // changes
	CacheOnly int64 // files that no source is going to get
}

func (c *Console) overview(ctx context.Context, v *visit) (any, error) {
	o := overview{Chart: chartOf(c.history.all(), time.Now()), Files: v.quorum.state.Files, Dirs: v.quorum.state.Dirs}
	if v.quorum.Leader == "" {
		o.Problems, _ = findingsFor(v.SeesAll, byClientAddress(shell.MasterFindings(v.quorum.state), v.quorum.state.Masters), nil)
		return o, nil
	}
	workers, err := v.fs.Workers(ctx)
	if err != nil {
		return o, err
	}
	o.Workers, o.Fleet = sumOf(workers), fleetOf(workers)
	health, err := v.fs.Health(ctx, false)
	if err == nil { // else the page says that the risk is not known
		o.Risk = &risk{Stranded: health.FilesAtRisk}
	}
	lacking, err := v.fs.Unstored(ctx, "/")
	if err != nil && !isDenied(err) {
		return o, err
	}
	cacheOnly := lacking.Sourceless.Files + lacking.CacheOnly.Files
	if o.Risk != nil {
		o.Risk.CacheOnly = cacheOnly
	}
	if last := c.doctor.latest(ctx, fmt.Sprint(v.quorum.Leader, v.quorum.Silent(), len(v.quorum.state.Problems), o.Workers.Live, o.Workers.Lost, len(health.Faults), cacheOnly > 0)); last != nil {
		o.Checked, o.MeanGet = true, last.meanGet
		o.Problems, o.Hints = findingsFor(v.SeesAll, byClientAddress(last.findings, v.quorum.state.Masters), last.failure)
	}
	if o.MeanGet > 0 {
		o.RequestsSaved = o.Chart.Cache / o.MeanGet
	}
	backlog, err := v.fs.Backlog(ctx, "/", 0)
	if err == nil {
		total := backlog.Total()
		total.Path, total.Reason = "", "" // they have names
		o.Pending = &total
		if o.Risk != nil {
			o.Risk.Parked = total.Parked
		}
	} else if !isDenied(err) {
		return o, err
	}
	return o, nil
}

// byClientAddress has findings name masters as the table of masters does. The doctor names them by the address of their journal.
func byClientAddress(findings []shell.Finding, masters []client.Master) []shell.Finding {
	findings = slices.Clone(findings)
	for i := range findings {
		for _, m := range masters {
			if rest, ok := strings.CutPrefix(findings[i].Problem, "Master "+m.JournalAddress+" "); ok && m.Address != "" {
				findings[i].Problem = "Master " + m.Address + " " + rest
			}
		}
	}
	return findings
}

// fleetRow is a worker on the overview.
type fleetRow struct {
	ID             int64
	Address, State string
	workerSum
}

// fleetOf lists the first few workers, beginning with those that do not serve.
func fleetOf(workers []client.Worker) []fleetRow {
	const most = 8
	var faulty, live []fleetRow
	for _, w := range workers {
		row := func(state string) fleetRow { return fleetRow{w.ID, addressOf(w), state, sumOf([]client.Worker{w})} }
		switch {
		case !w.Live:
			faulty = append(faulty, row("lost"))
		case w.Avoided():
			faulty = append(faulty, row("avoided"))
		default:
			live = append(live, row("live"))
		}
	}
	return append(faulty, live...)[:min(most, len(workers))]
}
