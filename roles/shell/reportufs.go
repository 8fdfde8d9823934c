package shell

import (
	"context"
	"fmt"
	"strings"
	"time"

	"goosefs/internal/client"
)

func reportUFS(ctx context.Context, s *session, c cluster) error {
	mounts, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	pending, err := backlog(ctx, c, "/", mostChanges)
	if err != nil {
		return err
	}
	if s.wantsJSON() {
		report, err := c.SourceReport(ctx)
		if err != nil {
			return err
		}
		return objects(s, mounts, func(m client.MountPoint) sourceJSON { return jsonOfSource(m, report, pending) })
	}
	s.printf("GooseFS under storage system information:\n")
	s.printMounts(mounts)
	clock, err := s.clock()
	if err != nil {
		return err
	}
	report, err := c.SourceReport(ctx)
	if err != nil {
		return err
	}
	s.printRequests(mounts, report, clock)
	s.printBacklog(pending)
	s.printChanges(report.Changes, clock)
	return nil
}

// printRequests prints a table of requests by mount. Each process counts since it started.
func (s *session) printRequests(mounts []client.MountPoint, r client.SourceReport, clock func(time.Time) string) {
	if len(r.Requests) == 0 {
		return
	}
	s.printf("\nRequests of %d master(s) and %d worker(s), each since it started: the first %s, the last %s\n", r.Masters, r.Workers, clock(r.First), clock(r.Last))
	if len(r.Missing) > 0 {
		s.printf("Not counted, for they do not answer: %s\n", strings.Join(r.Missing, ", "))
	}
	rows := [][]string{{"Mount", "GET", "LIST", "HEAD", "PUT", "Other", "Received", "Sent", "Errors", "Throttled"}}
	row := func(name string, c client.SourceRequests) {
		cells := []string{name}
		for _, n := range []int64{c.Get, c.List, c.Head, c.Put, c.Other} {
			cells = append(cells, fmt.Sprint(n))
		}
		rows = append(rows, append(cells, humanSize(c.Received), humanSize(c.Sent), fmt.Sprint(c.Errors), fmt.Sprint(c.Throttled)))
	}
	mounted := make(map[int64]bool)
	for _, m := range mounts {
		mounted[m.ID] = true
		if c, counted := r.Requests[m.ID]; counted {
			row(m.Path, c)
		}
	}
	var gone client.SourceRequests
	for id, c := range r.Requests {
		if !mounted[id] {
			gone = gone.Plus(c)
		}
	}
	if gone != (client.SourceRequests{}) {
		row("(unmounted)", gone)
	}
	s.printColumns(rows, make([]int, len(rows[0])))
	for i, d := range busiest(mounts, r, "/") {
		if i == 0 {
			s.printf("\nDirectories that cause most requests:\n")
		}
		s.printf("%s\n", s.busyLine(d))
	}
}

// printChanges prints how far under file systems are that follow a rename or a removal object by object.
func (s *session) printChanges(changes []client.PendingChange, clock func(time.Time) string) {
	if len(changes) == 0 {
		return
	}
	s.printf("\nChanges that under storage systems have yet to follow:\n")
	for _, c := range changes {
		what := "remove " + s.name(c.From)
		if c.To != "" {
			what = "rename " + s.name(c.From) + " to " + s.name(c.To)
		}
		switch {
		case c.Began.IsZero():
			what += ": waiting"
		case c.Total > 0:
			what += fmt.Sprintf(": %d of %d objects since %s", c.Done, c.Total, clock(c.Began))
		default:
			what += fmt.Sprintf(": %d objects since %s", c.Done, clock(c.Began))
		}
		if c.Failure != "" {
			what += "; the last try failed: " + oneLine(c.Failure)
		}
		s.printf("%s\n", what)
	}
}
