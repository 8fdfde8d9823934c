package shell

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

func jobLsVerb() verb {
	return verb{
		name: "ls", summary: "list the jobs: number, kind and status",
		about:    "Jobs that have ended are listed until a hundred newer ones have.",
		examples: []string{"goosefs job ls"},
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			jobs, err := c.Jobs(ctx)
			for _, j := range jobs {
				s.printf("%d %s %s\n", j.ID, j.Name, j.Status)
			}
			return err
		},
	}
}

func jobStatVerb() verb {
	return verb{
		name: "stat", args: "[-v] <id>",
		summary:  "print how far a job is",
		examples: []string{"goosefs job stat 1576539334518", "goosefs job stat -v 1576539334518"},
		flags:    func() []cli.Flag { return []cli.Flag{toggle("v", "print what each worker does for it, too")} },
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			j, err := jobOf(ctx, s, cluster.Job)
			if err != nil {
				return err
			}
			printJob(s, j)
			if s.flags.Bool("v") {
				printTasks(s, j)
			}
			return nil
		},
	}
}

func jobCancelVerb() verb {
	return verb{
		name: "cancel", args: "<id>",
		summary:  "end a job; what it has done stays",
		examples: []string{"goosefs job cancel 1576539334518"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			j, err := jobOf(ctx, s, cluster.CancelJob)
			if err != nil {
				return err
			}
			return s.printf("Job %d is %s\n", j.ID, j.Status)
		},
	}
}

// jobLeaderVerb is for scripts: the masters are the job masters, too.
func jobLeaderVerb() verb {
	v := leaderVerb()
	v.summary, v.examples = "print the host of the master that runs the jobs", []string{"goosefs job leader"}
	return v
}

// jobOf calls do with the job that the argument names.
func jobOf(ctx context.Context, s *session, do func(c cluster, ctx context.Context, id int64) (client.Job, error)) (client.Job, error) {
	id, err := strconv.ParseInt(s.arg(0), 10, 64)
	if err != nil {
		return client.Job{}, usagef("%s is not the number of a job; goosefs job ls lists them", cmdline.OneLine(s.arg(0)))
	}
	c, err := s.cluster()
	if err != nil {
		return client.Job{}, err
	}
	return do(c, ctx, id)
}

func printJob(s *session, j client.Job) {
	s.printf("ID: %d\nName: %s\nDescription: %s\nStatus: %s\n", j.ID, j.Name, s.name(j.Description), j.Status)
	if j.Reason != "" {
		s.printf("Error: %s\n", s.name(j.Reason))
	}
	total := ""
	if j.TotalFiles > 0 && !j.Ended() {
		total = " of " + strconv.FormatInt(j.TotalFiles, 10)
		if !j.Counted {
			total += " or more"
		}
	}
	done, before := "loaded", "cached"
	switch {
	case j.Target != "":
		done, before = "copied", "copied"
	case j.Name == "Persist":
		done, before = "persisted", "persisted"
	}
	s.printf("Files: %d%s %s, %d were %s before, %d failed\nBytes: %s %s, %s were %s before\n",
		j.Files, total, done, j.CachedFiles, before, j.Failed, cmdline.HumanSize(j.Bytes), done, cmdline.HumanSize(j.CachedBytes), before)
	for _, f := range j.Failures {
		s.printf("Failed: %s: %s\n", s.name(f.Path), s.name(f.Reason))
	}
}

func printTasks(s *session, j client.Job) {
	for i, t := range j.Tasks {
		status := j.Status
		if !j.Ended() && t.Pending == 0 {
			status = "CREATED"
		}
		s.printf("Task %d\nWorker: %s\nStatus: %s\nPieces: %d done, %s, %d pending\n", i, t.Worker, status, t.Pieces, cmdline.HumanSize(t.Bytes), t.Pending)
	}
}

// jobsReported is how many jobs each list of the report has.
const jobsReported = 10

// reportJobs is report jobservice: what each worker does, how many jobs there are, and which changed last, failed or take longest.
func reportJobs(ctx context.Context, s *session, c cluster) error {
	clock, err := s.clock()
	if err != nil {
		return err
	}
	jobs, err := c.Jobs(ctx)
	if err != nil {
		return err
	}
	if s.wantsJSON() {
		return objects(s, jobs, func(j client.Job) jobJSON { return jobJSON{j.ID, j.Name, j.Status, j.Created.UTC(), j.Changed.UTC()} })
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	pending, tasks := make(map[string]int64), make(map[string]int)
	count := make(map[string]int)
	for _, j := range jobs {
		count[j.Status]++
		for _, t := range j.Tasks {
			if !j.Ended() && t.Pending > 0 {
				pending[t.Worker] += t.Pending
				tasks[t.Worker]++
			}
		}
	}
	for _, w := range workers {
		if w.Live {
			s.printf("Worker: %s  Unfinished Tasks: %-8d Active Tasks: %d\n", w.Host, pending[w.Host], tasks[w.Host])
		}
	}
	s.printf("\n")
	for _, status := range []string{"CREATED", "CANCELED", "FAILED", "RUNNING", "COMPLETED"} {
		s.printf("Status: %-9s Count: %d\n", status, count[status])
	}
	listJobs(s, "10 Most Recently Modified Jobs:", clock, jobs, func(client.Job) bool { return true }, func(a, b client.Job) int { return b.Changed.Compare(a.Changed) })
	listJobs(s, "10 Most Recently Failed Jobs:", clock, jobs, func(j client.Job) bool { return j.Status == "FAILED" }, func(a, b client.Job) int { return b.Changed.Compare(a.Changed) })
	listJobs(s, "10 Longest Running Jobs:", clock, jobs, func(j client.Job) bool { return j.Status == "RUNNING" }, func(a, b client.Job) int { return a.Created.Compare(b.Created) })
	return nil
}

func listJobs(s *session, title string, clock func(time.Time) string, jobs []client.Job, which func(client.Job) bool, order func(a, b client.Job) int) {
	chosen := slices.DeleteFunc(slices.Clone(jobs), func(j client.Job) bool { return !which(j) })
	slices.SortFunc(chosen, func(a, b client.Job) int { return cmp.Or(order(a, b), cmp.Compare(b.ID, a.ID)) })
	s.printf("\n%s\n", title)
	for _, j := range chosen[:min(len(chosen), jobsReported)] {
		s.printf("Timestamp: %s  Id: %d  Name: %s  Status: %s\n", clock(j.Changed), j.ID, j.Name, j.Status)
	}
}
