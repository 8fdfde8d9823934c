package shell

import (
	"cmp"
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

const (
	activeJobs   = 3000 // GooseFS's default
	jobPollFirst = 20 * time.Millisecond
	jobPollMost  = 100 * time.Millisecond
)

func distributedLoadVerb() verb {
	return verb{
		name: "distributedLoad", args: "[--replication <n>] [--active-jobs <n>] [--batch-size <n>] [--bandwidth <size>] [--expire-time <ms>] [-A] [-ignoreCap] [-dryrun] [--detach] [--hosts <list>] [--local] [--index [--root <path>]] <path> ...",
		summary: "have the cluster load all files below a path into the cache, as a job",
		about: "The masters keep the job: it goes on when a master or a worker ends, and when this command does. Files that are cached are " +
			"not loaded again. Files that fail are listed at the end, and the others are still loaded. A job succeeds only if all its files are cached when it ends. " +
			"Each path is a job of its own; the paths of --index are one job.",
		examples: []string{"goosefs fs distributedLoad /data", "goosefs fs distributedLoad --replication 2 --bandwidth 100MB /data", "goosefs fs distributedLoad --detach /data"},
		flags: func() []cli.Flag {
			return append(jobFlags("load"),
				replicationFlag(),
				&cli.StringFlag{Name: "expire-time", Usage: "end the job as failed after this time, in ms or such as 12h", Value: "24h"},
				&cli.BoolFlag{Name: "A", Aliases: []string{"atomic"}, Usage: "all or nothing: end the job as failed at the first file that fails", DisableDefaultText: true},
				toggle("ignoreCap", "load even if there is more than the workers can hold"),
				dryRunFlag("loaded"),
				toggle("detach", "print the job's number and do not wait for it"),
				hostsFlag(), localFlag(),
				toggle("index", "the arguments are local files that list the paths: as lines, a column of a table, or JSON"),
				&cli.StringFlag{Name: "root", Usage: "the directory that relative paths of --index are in"})
		},
		min: 1, max: -1,
		run: runDistributedLoad,
	}
}

// jobFlags are those of every job that works on a tree.
func jobFlags(verb string) []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{Name: "active-jobs", Usage: "number of files to " + verb + " at once", Value: activeJobs},
		&cli.IntFlag{Name: "batch-size", Usage: "number of files in one request to a worker; the masters choose it by default"},
		bandwidthFlag(verb),
	}
}

func bandwidthFlag(verb string) cli.Flag {
	return &cli.StringFlag{Name: "bandwidth", Usage: "most to " + verb + " in a second, such as 100MB"}
}

func dryRunFlag(done string) cli.Flag {
	return &cli.BoolFlag{Name: "dryrun", Aliases: []string{"dry-run"}, Usage: "only print what would be " + done, DisableDefaultText: true}
}

func replicationFlag() cli.Flag {
	return &cli.IntFlag{Name: "replication", Usage: "number of workers that are to hold each file", Value: 1}
}

// jobLimits reads them.
func (s *session) jobLimits() (files, batch int, bandwidth int64, err error) {
	if files, err = s.number("active-jobs", 1); err != nil {
		return files, batch, bandwidth, err
	}
	if batch, err = s.number("batch-size", 0); err != nil {
		return files, batch, bandwidth, err
	}
	bandwidth, err = s.bandwidth()
	return files, batch, bandwidth, err
}

// bandwidth reads the flag; 0: no limit.
func (s *session) bandwidth() (int64, error) {
	text := s.flags.String("bandwidth")
	if text == "" {
		return 0, nil
	}
	n, err := conf.ParseSize(text)
	if err != nil || n <= 0 {
		return 0, usagef("--bandwidth: %s is not a size; write such as 100MB", cmdline.OneLine(text))
	}
	return n, nil
}

func runDistributedLoad(ctx context.Context, s *session) error {
	o, err := loadOptions(s)
	if err != nil {
		return err
	}
	if o.Only, err = hostsToLoad(ctx, s); err != nil {
		return err
	}
	if s.flags.Bool("index") {
		return loadLists(ctx, s, o)
	}
	if s.flags.IsSet("root") {
		return usagef("--root needs --index")
	}
	return loadEach(ctx, s, s.flags.Args().Slice(), o)
}

// loadEach runs a job for each path.
func loadEach(ctx context.Context, s *session, paths []string, o client.LoadOptions) error {
	if len(paths) == 1 {
		return distributedLoad(ctx, s, paths[0], o)
	}
	if err := s.forAll(paths, func(path string) error { return distributedLoad(ctx, s, path, o) }); err != nil {
		return err
	}
	return jobsLoaded(ctx, s, paths, o)
}

// jobsLoaded is the result of several jobs.
func jobsLoaded(ctx context.Context, s *session, paths []string, o client.LoadOptions) error {
	if err := s.result(); err != nil || o.OverCapacity || s.flags.Bool("dryrun") || s.flags.Bool("detach") {
		return err
	}
	return checkLoaded(ctx, s, paths, false) // a later job may have evicted the files of an earlier one
}

// distributedLoad runs the job for one path.
func distributedLoad(ctx context.Context, s *session, path string, o client.LoadOptions) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if s.flags.Bool("dryrun") {
		return dryLoad(ctx, s, path, o)
	}
	job, err := c.StartLoad(ctx, path, o)
	if err != nil {
		return err
	}
	if o.Only != nil && len(o.Only.Paths) > 0 {
		job.Path = fmt.Sprintf("%s (%d listed paths)", path, len(o.Only.Paths))
		path = job.Path
	}
	if s.flags.Bool("detach") {
		return s.sayf("Job %d loads %s; goosefs job stat %d shows how far it is\n", job.ID, s.name(job.Path), job.ID)
	}
	if err := s.sayf("Allow up to %d active jobs\n%s loading\n", o.Files, s.name(path)); err != nil {
		return err
	}
	if job, err = s.watchJob(ctx, c, job); err != nil {
		return err
	}
	return loadEnded(s, path, job)
}

// loadOptions reads the flags.
func loadOptions(s *session) (o client.LoadOptions, err error) {
	if o.StatOptions, err = s.fresh(false); err != nil {
		return o, err
	}
	if o.Replicas, err = s.number("replication", 1); err != nil {
		return o, err
	}
	if o.Files, o.Batch, o.Bandwidth, err = s.jobLimits(); err != nil {
		return o, err
	}
	text := s.flags.String("expire-time")
	if o.Expires, err = conf.ParseDuration(text); err != nil || o.Expires <= 0 {
		return o, usagef("--expire-time: %s is not a time; write such as 12h, or a number of ms", cmdline.OneLine(text))
	}
	o.Atomic, o.OverCapacity = s.flags.Bool("A"), s.flags.Bool("ignoreCap")
	return o, nil
}

// dryLoad prints what a load would do.
func dryLoad(ctx context.Context, s *session, path string, o client.LoadOptions) error {
	t, err := countTree(ctx, s, path, o.StatOptions)
	if err != nil {
		return err
	}
	return s.sayf("%s: %d files, %s, of which %s are cached; %s would be loaded\n", s.name(path), t.files, cmdline.HumanSize(t.bytes), cmdline.HumanSize(t.cached), cmdline.HumanSize(t.bytes-t.cached))
}

// reportFailures tells which files failed.
func (s *session) reportFailures(job client.Job, doing string) {
	for _, f := range job.Failures {
		s.report(faultf("job", f.Path, syscall.EIO, "Failed to complete %s %s: %s", doing, f.Path, f.Reason))
	}
	if more := job.Failed - int64(len(job.Failures)); more > 0 {
		s.report(faultf("job", job.Path, syscall.EIO, "%d more files failed", more))
	}
}

// loadEnded says what came of a load, as GooseFS does, and which files failed.
func loadEnded(s *session, path string, job client.Job) error {
	s.reportFailures(job, "loading")
	switch {
	case job.Status == "CANCELED":
		return faultf("load", path, syscall.EIO, "Job %d was canceled after %d files, %s", job.ID, job.Files, cmdline.HumanSize(job.Bytes))
	case job.Status == "FAILED":
		return faultf("load", path, syscall.EIO, "Failed to complete loading %s: %s", path, job.Reason)
	case job.Failed > 0:
		return faultf("load", path, syscall.EIO, "%s: %d of %d files failed to load", path, job.Failed, job.Failed+job.Files+job.CachedFiles)
	case job.Files == 0 && job.CachedFiles > 0:
		return s.sayf("%s is already fully loaded in GooseFS\n", s.name(path))
	}
	return s.sayf("Successfully loaded path %s after 1 attempts\n%d files, %s loaded; %d files were cached before\n",
		s.name(path), job.Files, cmdline.HumanSize(job.Bytes), job.CachedFiles)
}

// watchJob shows how far a job is until it ends. If the user ends the command, the job goes on.
func (s *session) watchJob(ctx context.Context, c cluster, job client.Job) (client.Job, error) {
	job, err := s.followJob(ctx, c, job)
	if err != nil && interrupted(err) {
		fmt.Fprintf(s.errOut, "Job %d goes on. goosefs job stat %d shows how far it is, goosefs job cancel %d ends it.\n", job.ID, job.ID, job.ID)
	}
	return job, err
}

// followJob shows how far a job is until it, or the command, ends.
func (s *session) followJob(ctx context.Context, c cluster, job client.Job) (client.Job, error) {
	m := s.startMeter(progressText(job), job.TotalBytes+1, inBytes)
	shownBytes := int64(0)
	for wait := jobPollFirst; !job.Ended(); wait = min(2*wait, jobPollMost) {
		var now client.Job
		var err error
		select {
		case <-time.After(wait):
			now, err = c.Job(ctx, job.ID)
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			m.stop(false)
			return job, err
		}
		job = now
		done := job.Bytes + job.CachedBytes
		m.update(progressText(job), job.TotalBytes+1, done-shownBytes) // the last byte is the job's end: more may be found until then
		shownBytes = done
	}
	m.stop(job.Status == "COMPLETED" && job.Failed == 0)
	return job, nil
}

// progressText is how many files a job has done.
func progressText(job client.Job) string {
	of := fmt.Sprintf("%d", job.TotalFiles)
	if !job.Counted {
		of += "+"
	}
	doing := map[string]string{"Migrate": "Copying", "Move": "Moving", "Persist": "Persisting"}[job.Name]
	text := fmt.Sprintf("%s %s: %d of %s files", cmp.Or(doing, "Loading"), cmdline.Shown(job.Path), job.Files+job.CachedFiles, of)
	if job.Failed > 0 {
		text += fmt.Sprintf(", %d failed", job.Failed)
	}
	return text
}
