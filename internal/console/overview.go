package console

import (
	"context"
	"fmt"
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
		o.Problems, _ = findingsFor(v.SeesAll, shell.MasterFindings(v.quorum.state), nil)
		return o, nil
	}
	workers, err := v.fs.Workers(ctx)
	if err != nil {
		return o, err
	}
	o.Workers = sumOf(workers)
	if last := c.doctor.latest(ctx, fmt.Sprint(v.quorum.Leader, v.quorum.Silent(), len(v.quorum.state.Problems), o.Workers.Live, o.Workers.Lost)); last != nil {
		o.Checked, o.MeanGet = true, last.meanGet
		o.Problems, o.Hints = findingsFor(v.SeesAll, last.findings, last.failure)
	}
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
