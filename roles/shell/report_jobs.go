package shell

import (
	"cmp"
	"context"
	"slices"
	"time"

	"goosefs/internal/client"
)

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
	s.listJobs("10 Most Recently Modified Jobs:", clock, jobs, func(client.Job) bool { return true }, func(a, b client.Job) int { return b.Changed.Compare(a.Changed) })
	s.listJobs("10 Most Recently Failed Jobs:", clock, jobs, func(j client.Job) bool { return j.Status == "FAILED" }, func(a, b client.Job) int { return b.Changed.Compare(a.Changed) })
	s.listJobs("10 Longest Running Jobs:", clock, jobs, func(j client.Job) bool { return j.Status == "RUNNING" }, func(a, b client.Job) int { return a.Created.Compare(b.Created) })
	return nil
}

func (s *session) listJobs(title string, clock func(time.Time) string, jobs []client.Job, which func(client.Job) bool, order func(a, b client.Job) int) {
	chosen := slices.DeleteFunc(slices.Clone(jobs), func(j client.Job) bool { return !which(j) })
	slices.SortFunc(chosen, func(a, b client.Job) int { return cmp.Or(order(a, b), cmp.Compare(b.ID, a.ID)) })
	s.printf("\n%s\n", title)
	for _, j := range chosen[:min(len(chosen), jobsReported)] {
		s.printf("Timestamp: %s  Id: %d  Name: %s  Status: %s\n", clock(j.Changed), j.ID, j.Name, j.Status)
	}
}
