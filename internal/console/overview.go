package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"goosefs/client"
	"goosefs/shell"
)

type overview struct {
	Checked         bool // the doctor has answered
	Problems, Hints []shell.Finding

	Chart         chart
	MeanGet       int64 // bytes of a request to a source; 0: not known
	RequestsSaved int64 // at that size

	// These need a leader.
	Workers     workerSum
	Files, Dirs int64
	Pending     *client.MountBacklog // nil: not known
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
	o.Workers = sumOf(workers)
	if last := c.doctor.latest(ctx, fmt.Sprint(v.quorum.Leader, v.quorum.Silent(), len(v.quorum.state.Problems), o.Workers.Live, o.Workers.Lost)); last != nil {
		o.Checked, o.MeanGet = true, last.meanGet
		o.Problems, o.Hints = findingsFor(v.SeesAll, byClientAddress(last.findings, v.quorum.state.Masters), last.failure)
	}
	failing, err := v.sourceFindings(ctx, c.watch.failing(time.Now()))
	if err != nil {
		return o, err
	}
	o.Problems = append(o.Problems, failing...)
	if o.MeanGet > 0 {
		o.RequestsSaved = o.Chart.Cache / o.MeanGet
	}
	backlog, err := v.fs.Backlog(ctx, "/", 0)
	if err == nil {
		total := backlog.Total()
		total.Path, total.Reason = "", "" // they have names
		o.Pending = &total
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

// sourceFindings words what [sourceWatch.failing] has found.
func (v *visit) sourceFindings(ctx context.Context, failing map[int64]int64) (found []shell.Finding, err error) {
	if len(failing) == 0 {
		return nil, nil
	}
	mounts, err := v.fs.Mounts(ctx)
	for _, m := range mounts {
		if failing[m.ID] == 0 {
			continue
		}
		f := shell.Finding{Category: "sources", Problem: "Requests to a source fail", Remedy: "It is in a directory that you may not list."}
		if v.maySee(ctx, m.Path) {
			f.Problem = fmt.Sprintf("The source of %s has failed %s", m.Path, counted(failing[m.ID], "recent request"))
			f.Remedy = "To see why: goosefs fs ls -f " + shellPattern(m.Path)
		}
		found = append(found, f)
	}
	return found, err
}
