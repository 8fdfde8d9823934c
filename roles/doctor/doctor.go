// Package doctor finds out what is wrong with a cluster, or what makes the reads of a file slow, and says what to do about it.
//
// [Examine] runs the checks of goosefs fsadmin doctor, and [View.Explain] is goosefs fs explain. The shell prints their results,
// and the console shows the same in a browser. The doctor only asks; it changes nothing.
package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/proc"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/cmdline"
)

// Options say which cluster is examined, and from where.
type Options struct {
	Cluster   Cluster
	Host      func(context.Context) (hostcheck.Facts, error) // looks at the host that asks
	Fallbacks func() []proc.Fallback                         // nil: the mounts of this host are of no interest

	Text       io.Writer // gets the report as goosefs fsadmin doctor prints it; nil: only the findings are wanted
	ToTerminal bool      // a terminal reads Text
}

// A Finding is something that is wrong with the cluster, and what to do about it.
type Finding struct {
	Category, Host  string
	Problem, Remedy string
	Hint            bool                 // it may be meant so, and the cluster counts as healthy
	Values          []Configured         // of a property that is not the same everywhere
	Pending         *client.MountBacklog // of a mount whose changes are held up
}

// A check is the part of a checkup that reports the findings of one category.
type check struct {
	category string
	run      func(*checkup, context.Context) (healthy bool, err error)
}

func checks() []check {
	return []check{
		{"masters", (*checkup).checkMasters}, {"workers", (*checkup).checkWorkers}, {"storage", (*checkup).checkStorage},
		{"sources", (*checkup).checkSources}, {"writes", (*checkup).checkWrites}, {"clients", (*checkup).checkClients},
		{"hosts", (*checkup).checkHosts}, {"configuration", (*checkup).checkConfiguration}, {"security", (*checkup).checkSecurity},
	}
}

// IsCategory reports whether a word names one of the checks.
func IsCategory(word string) bool {
	return slices.ContainsFunc(checks(), func(c check) bool { return c.category == word })
}

// Examine runs the check of a category, or all checks if category is empty. The error says what could not be checked.
func Examine(ctx context.Context, o Options, category string) (found []Finding, healthy bool, err error) {
	d := &checkup{Options: o, skip: make(map[string]bool)}
	healthy = true
	for _, check := range checks() {
		if category != "" && category != check.category {
			continue
		}
		well, failed := check.run(d, ctx)
		healthy, err = healthy && well, errors.Join(err, failed)
		if failed != nil && check.category == "workers" {
			break // the next would ask the same and fail again
		}
	}
	return d.found, healthy, err
}

// Diagnose runs all checks in a master with this configuration. The error says what could not be checked.
func Diagnose(ctx context.Context, c Cluster, cfg *conf.Conf) ([]Finding, error) {
	host := func(ctx context.Context) (hostcheck.Facts, error) {
		facts := hostcheck.Gather(ctx, cfg, cfg.String("goosefs.master.hostname"), nil)
		facts.Fuse, facts.Kernel = "", "" // of interest only where files are mounted
		return facts, nil
	}
	found, _, err := Examine(ctx, Options{Cluster: c, Host: host}, "")
	for i, f := range found { // a page must be UTF-8, and a file's name need not be
		found[i].Problem, found[i].Remedy = string([]rune(f.Problem)), string([]rune(f.Remedy))
	}
	return found, err
}

// MasterFindings are the problems that one master sees, with or without a leader.
func MasterFindings(state client.Cluster) (found []Finding) {
	for _, line := range state.Problems {
		found = append(found, findingOf("masters", line))
	}
	return found
}

// A checkup is one run of the checks.
type checkup struct {
	Options
	found  []Finding
	health *clusterpb.HealthReport // once asked for
	skip   map[string]bool         // addresses of processes that do not answer, and have been named for that
}

// printf adds to the text of the report. The owner of the writer notices its errors.
func (d *checkup) printf(format string, args ...any) {
	if d.Text != nil {
		fmt.Fprintf(d.Text, format, args...)
	}
}

// finding records and prints what is wrong and what to do about it.
func (d *checkup) finding(category, host, problem, remedy string, hint bool) {
	d.report(Finding{Category: category, Host: host, Problem: problem, Remedy: remedy, Hint: hint})
}

func (d *checkup) report(f Finding) {
	d.found = append(d.found, f)
	if f.Host != "" {
		f.Problem = f.Host + ": " + f.Problem
	}
	if f.Hint {
		f.Problem = "Hint: " + f.Problem
	}
	d.printf("%s\n", cmdline.OneLine(f.Problem))
	if f.Remedy != "" {
		d.printf("    %s\n", cmdline.OneLine(f.Remedy))
	}
}

// findingLine is finding with the problem in the first sentence, and the remedy in the others.
func (d *checkup) findingLine(category, line string) {
	d.found = append(d.found, findingOf(category, line))
	d.printf("%s\n", cmdline.OneLine(line))
}

func findingOf(category, line string) Finding {
	problem, remedy, _ := strings.Cut(line, ". ")
	return Finding{Category: category, Problem: problem, Remedy: remedy}
}

// allWell says that a check found nothing.
func (d *checkup) allWell(text string) { d.printf("%s\n", text) }

// Cluster is what the doctor asks of a client. See client.FS for what the methods do.
type Cluster interface {
	Leader(ctx context.Context) (string, error)
	Cluster(ctx context.Context) (client.Cluster, error)
	ClusterOf(ctx context.Context, master string) (client.Cluster, error)
	Workers(ctx context.Context) ([]client.Worker, error)
	Health(ctx context.Context, probe bool) (*clusterpb.HealthReport, error)
	PlanRecovery(ctx context.Context) (client.Recovery, error)
	Process(ctx context.Context, addr string) (*clusterpb.ProcessDescription, error)
	CheckPorts(ctx context.Context, addr string, targets []string) (closed map[string]string, webPort int, err error)
	MountSessions(ctx context.Context) (sessions []*clusterpb.MountSession, err error)
	Mounts(ctx context.Context) ([]client.MountPoint, error)
	Uploads(ctx context.Context) ([]client.Upload, error)
	Backlog(ctx context.Context, path string, most int) (client.Backlog, error)
	Unstored(ctx context.Context, path string) (client.Unstored, error)
}

// A Process is a master or a worker that a command speaks to.
type Process struct {
	Kind    string // master or worker
	Address string // host:port
}

func (p Process) String() string { return p.Kind + " " + p.Address }

// Leading is what the leader says of the cluster.
func Leading(ctx context.Context, c Cluster) (client.Cluster, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return client.Cluster{}, err
	}
	state, err := c.ClusterOf(ctx, leader)
	if err != nil {
		return client.Cluster{}, err
	}
	state.Leader = leader
	return state, nil
}

// AllMasters returns the masters of the cluster.
func AllMasters(ctx context.Context, c Cluster) (list []Process, err error) {
	state, err := c.Cluster(ctx)
	for _, m := range state.Masters {
		list = append(list, Process{"master", m.Address})
	}
	return list, err
}

// FactsOf is what a process finds on its host.
func FactsOf(ctx context.Context, c Cluster, p Process) (f hostcheck.Facts, err error) {
	x, err := c.Process(ctx, p.Address)
	if err == nil {
		err = json.Unmarshal(x.Host, &f)
	}
	if p.Kind == "master" {
		f.Folders = nil // it has the properties of workers, but not their folders
	}
	return f, err
}

// ByLife parts workers into those that report and those that ceased to.
func ByLife(workers []client.Worker) (live, lost []client.Worker) {
	for _, w := range workers {
		if w.Live {
			live = append(live, w)
		} else {
			lost = append(lost, w)
		}
	}
	return live, lost
}

// AddressOf is where a worker is reached.
func AddressOf(w client.Worker) string { return net.JoinHostPort(w.Host, strconv.Itoa(w.Port)) }

// HostOf is the host of host:port.
func HostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// examined are the processes that doctor asks about themselves.
func (d *checkup) examined(ctx context.Context) ([]Process, error) {
	list, err := AllMasters(ctx, d.Cluster)
	if err != nil {
		return nil, err
	}
	workers, err := d.Cluster.Workers(ctx)
	for _, w := range workers {
		if w.Live && !mayNotAnswer(w) {
			list = append(list, Process{"worker", AddressOf(w)})
		}
	}
	return slices.DeleteFunc(list, func(p Process) bool { return d.skip[p.Address] }), err
}

// mayNotAnswer reports whether a worker has a fault that doctor names, and that may keep it from describing its host.
func mayNotAnswer(w client.Worker) bool {
	return w.Silent || slices.ContainsFunc(w.Disks, func(d *clusterpb.WorkerHealth_Disk) bool { return d.State == "hung" })
}

// reportFaults prints the leader's faults of some kinds, and reports whether there are none.
func (d *checkup) reportFaults(ctx context.Context, category string, kinds ...string) (healthy bool, err error) {
	probe := category == "sources"
	if d.health == nil || probe {
		h, err := d.Cluster.Health(ctx, probe)
		if err != nil {
			return false, err
		}
		d.health = h
	}
	healthy = true
	for _, f := range d.health.Faults {
		if slices.Contains(kinds, f.Kind) {
			hint := f.Kind == "costly_refresh"
			d.finding(category, "", f.Problem, f.Remedy, hint)
			healthy = healthy && hint
		}
	}
	return healthy, nil
}
