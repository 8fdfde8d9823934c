package shell

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

func reportVerb() verb {
	return verb{
		name: "report", args: "[summary|capacity|ufs|metrics|jobservice|lost|clients] [-live|-lost|-workers <worker names>] [--json]",
		summary: "print the state of the cluster: a summary, workers, mounts and their pending changes, metrics, jobs, lost files, or clients",
		about: "The default is summary. The flags select the workers of capacity; the default is all. " +
			"lost lists files that were only cached, on a worker that is gone. If the worker returns, the files are readable again. " +
			"clients lists the FUSE mounts that are connected, and their releases. " +
			"The command fails if there is no leading master.",
		examples: []string{"goosefs fsadmin report", "goosefs fsadmin report capacity -live", "goosefs fsadmin report metrics"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("live", "live workers only"),
				toggle("lost", "lost workers only"),
				&cli.StringFlag{Name: "workers", Usage: "these workers only, `host,host…`"},
				jsonFlag(),
			}
		},
		max: 1,
		run: runReport,
	}
}

func runReport(ctx context.Context, s *session) error {
	kinds := map[string]func(context.Context, *session, cluster) error{
		"summary": reportSummary, "capacity": reportCapacity, "ufs": reportUFS, "metrics": reportMetrics, "jobservice": reportJobs, "lost": reportLost,
		"clients": reportClients,
	}
	kind := s.arg(0)
	if kind == "" {
		kind = "summary"
	}
	report, ok := kinds[kind]
	if !ok {
		text := "report " + cmdline.OneLine(kind) + " is an unknown report."
		if near := conf.Nearest(kind, slices.Sorted(maps.Keys(kinds))); near != "" {
			text += " Did you mean " + near + "?"
		}
		return usagef("%s", text)
	}
	chosen := s.flags.Bool("live") || s.flags.Bool("lost") || s.flags.String("workers") != ""
	if chosen && kind != "capacity" {
		return usagef("-live, -lost and -workers are flags of report capacity, not of %s", kind)
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	return report(ctx, s, c)
}

func reportSummary(ctx context.Context, s *session, c cluster) error {
	clock, err := s.clock()
	if err != nil {
		return err
	}
	state, err := doctor.Leading(ctx, c)
	if err != nil {
		return err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	live, lost := doctor.ByLife(workers)
	// Fluid takes the host for the name of a pod. A master that is alone may know itself by an address only.
	if known, err := s.conf(); err != nil {
		return err
	} else if all := known.MasterAddresses(); len(state.Masters) == 1 && len(all) == 1 && known.Set("goosefs.master.hostname") {
		state.Leader = all[0]
	}
	_, port, _ := net.SplitHostPort(state.Leader)

	pending, err := doctor.Backlog(ctx, c, "/", 0)
	if err != nil {
		return err
	}
	all := storageOf(live)
	if s.wantsJSON() {
		return s.json(summaryJSON{state.Leader, state.WebPort, state.Started.UTC(), state.Version, state.SafeMode, len(live), len(lost), all.quota, all.used, jsonOfTiers(all.tiers),
			jsonOfBacklog(pending.Total())})
	}
	s.printf("GooseFS cluster summary: \n")
	s.printf("    Master Address: %s\n", state.Leader)
	s.printf("    Web Port: %d\n", state.WebPort)
	s.printf("    Rpc Port: %s\n", port)
	s.printf("    Started: %s\n", clock(state.Started))
	s.printf("    Uptime: %s\n", uptime(state.Now.Sub(state.Started)))
	s.printf("    Version: %s\n", state.Version)
	s.printf("    Safe Mode: %t\n", state.SafeMode)
	s.printf("    Zookeeper Enabled: false\n") // masters agree among themselves
	s.printf("    Live Workers: %d\n", len(live))
	s.printf("    Lost Workers: %d\n", len(lost))
	printStorage(s, all)
	s.printf("    Free Capacity: %s\n", cmdline.HumanSize(max(0, all.quota-all.used)))
	printBacklogSummary(s, pending.Total())
	return nil
}

// printStorage prints total and used capacity, of all and of each tier.
func printStorage(s *session, all storage) {
	s.printf("    Total Capacity: %s\n", cmdline.HumanSize(all.quota))
	for _, t := range all.tiers {
		s.printf("        Tier: %s  Size: %s\n", t.Alias, cmdline.HumanSize(t.Quota))
	}
	s.printf("    Used Capacity: %s\n", cmdline.HumanSize(all.used))
	for _, t := range all.tiers {
		s.printf("        Tier: %s  Size: %s\n", t.Alias, cmdline.HumanSize(t.Used))
	}
}

func uptime(d time.Duration) string {
	seconds := int64(max(0, d).Seconds())
	return fmt.Sprintf("%d day(s), %d hour(s), %d minute(s), and %d second(s)",
		seconds/86400, seconds/3600%24, seconds/60%60, seconds%60)
}

func reportCapacity(ctx context.Context, s *session, c cluster) error {
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	which, workers, err := chosenWorkers(s, workers)
	if err != nil {
		return err
	}
	if s.wantsJSON() {
		return objects(s, workers, jsonOfWorker)
	}
	if len(workers) == 0 {
		return s.printf("No workers found.\n")
	}
	all := storageOf(workers)
	s.printf("Capacity information for %s workers: \n", which)
	printStorage(s, all)
	if all.quota > 0 {
		used := percent(all.used, all.quota)
		s.printf("    Used Percentage: %d%%\n", used)
		s.printf("    Free Percentage: %d%%\n", 100-used)
	}
	s.printf("\n")
	// Fluid joins these lines two by two.
	for _, line := range workerTable(workers, all.tiers) {
		s.printf("%s\n", line)
	}
	return nil
}

// chosenWorkers are those that the flags choose, and a word for the choice.
func chosenWorkers(s *session, workers []client.Worker) (which string, chosen []client.Worker, err error) {
	live, lost := doctor.ByLife(workers)
	hosts := s.flags.String("workers")
	switch {
	case s.flags.Bool("live") && s.flags.Bool("lost"), hosts != "" && (s.flags.Bool("live") || s.flags.Bool("lost")):
		return "", nil, usagef("only one of -live, -lost and -workers can be given")
	case s.flags.Bool("live"):
		return "live", live, nil
	case s.flags.Bool("lost"):
		return "lost", lost, nil
	case hosts == "":
		return "all", workers, nil
	}
	for _, host := range strings.Split(hosts, ",") {
		host, found := s.workerName(host, workers), false
		for _, w := range workers {
			if w.Host == host {
				chosen, found = append(chosen, w), true
			}
		}
		if !found {
			return "", nil, usagef("there is no worker %q", host)
		}
	}
	return "specified", chosen, nil
}

// workerTable is a header and two lines for each worker, by the time since it was last heard of.
func workerTable(workers []client.Worker, tiers []client.Tier) []string {
	workers = slices.Clone(workers)
	slices.SortStableFunc(workers, func(a, b client.Worker) int {
		return cmp.Or(cmp.Compare(a.LastContact/time.Second, b.LastContact/time.Second), cmp.Compare(a.Host, b.Host))
	})
	width := 16
	for _, w := range workers {
		if len(w.Host) >= width {
			width = len(w.Host) + 6
		}
	}
	row := func(cells ...string) string {
		line := fmt.Sprintf("%-*s %-16s %-13s ", width, cells[0], cells[1], cells[2])
		if len(tiers) == 1 {
			return line + cells[4]
		}
		line += fmt.Sprintf("%-16s ", cells[3])
		for _, cell := range cells[4:] {
			line += fmt.Sprintf("%-13s ", cell) // a blank stays between wide ones
		}
		return line
	}
	header := []string{"Worker Name", "Last Heartbeat", "Storage", "Total"}
	for _, t := range tiers {
		header = append(header, t.Alias)
	}
	lines := []string{row(header...)}
	for _, w := range workers {
		own := storageOf([]client.Worker{w})
		quota := []string{w.Host, fmt.Sprint(int64(w.LastContact / time.Second)), "capacity", cmdline.HumanSize(own.quota)}
		used := []string{"", "", "used", usedText(own.used, own.quota)}
		for _, t := range tiers {
			i := slices.IndexFunc(own.tiers, func(x client.Tier) bool { return x.Alias == t.Alias })
			if i < 0 {
				quota, used = append(quota, "-"), append(used, "-")
				continue
			}
			quota = append(quota, cmdline.HumanSize(own.tiers[i].Quota))
			used = append(used, usedText(own.tiers[i].Used, own.tiers[i].Quota))
		}
		lines = append(lines, row(quota...), row(used...))
	}
	return lines
}

func usedText(used, quota int64) string {
	return fmt.Sprintf("%s (%d%%)", cmdline.HumanSize(used), percent(used, quota))
}

func reportUFS(ctx context.Context, s *session, c cluster) error {
	mounts, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	pending, err := doctor.Backlog(ctx, c, "/", mostChanges)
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
	printMounts(s, mounts)
	clock, err := s.clock()
	if err != nil {
		return err
	}
	report, err := c.SourceReport(ctx)
	if err != nil {
		return err
	}
	printRequests(s, mounts, report, clock)
	printBacklog(s, pending)
	printChanges(s, report.Changes, clock)
	return nil
}

// printRequests prints a table of requests by mount. Each process counts since it started.
func printRequests(s *session, mounts []client.MountPoint, r client.SourceReport, clock func(time.Time) string) {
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
		rows = append(rows, append(cells, cmdline.HumanSize(c.Received), cmdline.HumanSize(c.Sent), fmt.Sprint(c.Errors), fmt.Sprint(c.Throttled)))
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
		s.printf("%s\n", busyLine(s, d))
	}
}

// printChanges prints how far under file systems are that follow a rename or a removal object by object.
func printChanges(s *session, changes []client.PendingChange, clock func(time.Time) string) {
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
			what += "; the last try failed: " + cmdline.OneLine(c.Failure)
		}
		s.printf("%s\n", what)
	}
}

// metric is one number of report metrics.
type metric struct {
	name, kind string // kind is COUNTER or GAUGE
	value      int64
}

// String is the line that Fluid parses.
func (m metric) String() string {
	value := cmdline.Commas(m.value)
	if strings.Contains(m.name, "Bytes") {
		value = cmdline.HumanSize(m.value)
	}
	if strings.Contains(m.name, "Throughput") {
		value += "/MIN"
	}
	return fmt.Sprintf("%s  (Type: %s, Value: %s)", m.name, m.kind, value)
}

func reportMetrics(ctx context.Context, s *session, c cluster) error {
	state, err := doctor.Leading(ctx, c)
	if err != nil {
		return err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	counted, err := c.MasterMetrics(ctx)
	if err != nil {
		return err
	}
	all := metricsOf(state, workers, counted)
	if s.wantsJSON() {
		return objects(s, all, func(m metric) map[string]any { return map[string]any{"name": m.name, "type": m.kind, "value": m.value} })
	}
	for _, m := range all {
		s.printf("%s\n", m)
	}
	return nil
}

// metricsOf gathers the numbers, by name. Cluster.BytesReadUfsAll is what workers fetched from under file systems, and
// Cluster.BytesReadRemote what they sent that was cached when it was asked for. What was read from the disk of a worker on the
// same host is Local: clients count it and report it to the leading master, mounts with up to ten seconds' delay. A throughput is
// the mean since a worker or, for Local, the master began to count.
func metricsOf(state client.Cluster, workers []client.Worker, counted map[string]int64) []metric {
	live, lost := doctor.ByLife(workers)
	all := storageOf(live)
	var cached, fetched, evicted, damaged, blocks, cachedRate, fetchedRate int64
	for _, w := range live {
		cached += w.FromCache
		fetched += w.FromUFS
		evicted += w.Evicted
		damaged += w.Damaged
		blocks += w.Blocks
		cachedRate += perMinute(w.FromCache, state.Now.Sub(w.Since))
		fetchedRate += perMinute(w.FromUFS, state.Now.Sub(w.Since))
	}
	metrics := []metric{
		{"Cluster.BlocksCached", "GAUGE", blocks},
		{"Cluster.BlocksEvicted", "COUNTER", evicted},
		{"Cluster.BytesReadLocal", "COUNTER", counted["Client.BytesReadLocal"]},
		{"Cluster.BytesReadLocalThroughput", "GAUGE", counted["Cluster.BytesReadLocalThroughput"]},
		{"Cluster.BytesReadRemote", "COUNTER", cached},
		{"Cluster.BytesReadRemoteThroughput", "GAUGE", cachedRate},
		{"Cluster.BytesReadUfsAll", "COUNTER", fetched},
		{"Cluster.BytesReadUfsThroughput", "GAUGE", fetchedRate},
		{"Cluster.CapacityFree", "GAUGE", max(0, all.quota-all.used)},
		{"Cluster.CapacityTotal", "GAUGE", all.quota},
		{"Cluster.CapacityUsed", "GAUGE", all.used},
		{"Cluster.ChunksDamaged", "COUNTER", damaged},
		{"Cluster.LostWorkers", "GAUGE", int64(len(lost))},
		{"Cluster.Workers", "GAUGE", int64(len(live))},
		{"Master.FilesCompleted", "COUNTER", state.Files},
		{"Master.TotalPaths", "GAUGE", state.Files + state.Dirs},
	}
	for name, n := range counted {
		if strings.HasPrefix(name, "Master.") {
			metrics = append(metrics, metric{name, "COUNTER", n})
		}
	}
	slices.SortFunc(metrics, func(a, b metric) int { return strings.Compare(a.name, b.name) })
	return metrics
}

// perMinute is a mean over the whole minutes of d, all of it in the first one.
func perMinute(bytes int64, d time.Duration) int64 { return bytes / max(1, int64(d/time.Minute)) }

func reportClients(ctx context.Context, s *session, c cluster) error {
	sessions, err := c.MountSessions(ctx)
	if err != nil {
		return err
	}
	if s.wantsJSON() {
		return objects(s, sessions, func(m *clusterpb.MountSession) map[string]any {
			return map[string]any{"host": m.Host, "mountPoint": m.Point, "release": m.Release, "connected": m.Connected, "openFiles": m.OpenFiles}
		})
	}
	s.printf("FUSE mounts: %d\n", len(sessions))
	rows := [][]string{{"Host", "Mount point", "Release", "Open files", "State"}}
	for _, m := range sessions {
		state := "connected"
		if !m.Connected {
			state = "away"
		}
		rows = append(rows, []string{cmdline.Shown(m.Host), cmdline.Shown(cmp.Or(m.Point, "-")), cmdline.Shown(cmp.Or(m.Release, "-")), cmdline.Commas(m.OpenFiles), state})
	}
	if len(sessions) > 0 {
		s.printColumns(rows, make([]int, len(rows[0])))
	}
	return nil
}

// mostLost is how many lost files are listed.
const mostLost = 1000

func reportLost(ctx context.Context, s *session, c cluster) error {
	files, count, err := c.LostFiles(ctx, mostLost)
	if err != nil {
		return err
	}
	if s.wantsJSON() {
		return objects(s, files, func(f client.LostFile) map[string]any {
			return map[string]any{"path": f.Path, "length": f.Length, "block": f.Block, "worker": f.Worker, "lastContactMs": f.Contact.Milliseconds()}
		})
	}
	s.printf("Lost files: %d\n", count)
	for _, f := range files {
		where := "no worker has it"
		if f.Worker != "" {
			where = "its worker " + f.Worker + " last reported " + f.Contact.Round(time.Second).String() + " ago"
		}
		s.printf("    %s  %s  block %d: %s\n", s.name(f.Path), cmdline.HumanSize(f.Length), f.Block, where)
	}
	if more := count - int64(len(files)); more > 0 {
		s.printf("    and %d more\n", more)
	}
	return nil
}
