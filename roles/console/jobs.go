package console

import (
	"context"
	"slices"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
)

// job has only the names that the visitor may see: the others are empty.
type job struct {
	ID                 int64
	Kind, Status, User string
	Path, Target       string
	Ended              bool
	Age, Took          time.Duration

	Files, Bytes           int64 // that are done, by this job or before
	TotalFiles, TotalBytes int64 // 0: not known
	Counting               bool  // the totals still grow

	Reason   string
	Failed   int64
	Failures []*clusterpb.JobFailure
	Unnamed  int64 // failures besides these
}

// Progress is in percent.
func (j job) Progress() float64 {
	switch {
	case j.Ended:
		return 100 - share(j.Failed, j.Files+j.Failed)
	case j.TotalBytes > 0:
		return share(j.Bytes, j.TotalBytes)
	}
	return share(j.Files+j.Failed, j.TotalFiles)
}

func jobsPage(ctx context.Context, v *visit) (any, error) {
	all, err := v.fs.Jobs(ctx)
	if err != nil {
		return nil, err
	}
	var page struct {
		Jobs    []job // the newest first
		Running int
	}
	for _, j := range slices.Backward(all) {
		if page.Jobs = append(page.Jobs, v.jobOf(ctx, j)); !j.Ended() {
			page.Running++
		}
	}
	return page, nil
}

func (v *visit) jobOf(ctx context.Context, j client.Job) job {
	now := v.quorum.state.Now
	shown := job{
		ID: j.ID, Kind: j.Name, Status: j.Status, User: j.User, Ended: j.Ended(), Age: now.Sub(j.Created), Took: j.Changed.Sub(j.Created),
		Files: j.Files + j.CachedFiles, Bytes: j.Bytes + j.CachedBytes, TotalFiles: j.TotalFiles, TotalBytes: j.TotalBytes, Counting: !j.Counted, Failed: j.Failed,
	}
	if j.Name == "Migrate" {
		shown.Kind = "Copy"
	}
	if v.maySee(ctx, j.Path) {
		shown.Path = j.Path
	}
	if j.Target != "" && v.maySee(ctx, j.Target) {
		shown.Target = j.Target
	}
	if v.SeesAll { // reasons may name any file
		shown.Reason, shown.Failures = j.Reason, j.Failures
	} else {
		for _, f := range j.Failures {
			if v.maySee(ctx, f.Path) {
				shown.Failures = append(shown.Failures, &clusterpb.JobFailure{Path: f.Path})
			}
		}
	}
	shown.Unnamed = j.Failed - int64(len(shown.Failures))
	return shown
}
