package shell

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/secrets"

	"golang.org/x/sync/errgroup"
)

// exitProblems is the exit code of a doctor that found something. That it could not look is a failure like others.
const exitProblems = 1

func doctorVerb() verb {
	return verb{
		name: "doctor", args: "[clients|configuration|hosts|masters|security|sources|storage|workers|writes]", max: 1,
		summary: "print what is wrong with the cluster, and what to do about it",
		about: "It looks at masters and workers, at the hosts that they run on, at their disks, at sources, proxies and mounts, at changes on their way to under file systems, at properties that must be the same everywhere, at certificates, and at who gets in. " +
			"The exit code is 0 if nothing is wrong, 1 if something is, and 255 if the cluster cannot be asked. Hints do not count.",
		examples: []string{"goosefs fsadmin doctor", "goosefs fsadmin doctor storage"},
		flags:    onlyJSON,
		run:      runDoctor,
	}
}

// A doctorCheck prints what it finds, or that there is nothing.
type doctorCheck struct {
	name string
	run  func(context.Context, *session, cluster) (healthy bool, err error)
}

func doctorChecks() []doctorCheck {
	return []doctorCheck{
		{"masters", checkMasters}, {"workers", checkWorkers}, {"storage", checkStorage}, {"sources", checkSources}, {"writes", checkWrites}, {"clients", checkClients},
		{"hosts", checkHosts}, {"configuration", checkConfiguration}, {"security", checkSecurity},
	}
}

func runDoctor(ctx context.Context, s *session) error {
	checks := doctorChecks()
	if what := s.arg(0); what != "" {
		checks = slices.DeleteFunc(checks, func(c doctorCheck) bool { return c.name != what })
		if len(checks) == 0 {
			return usagef("%s: unknown category; use clients, configuration, hosts, masters, security, sources, storage, workers or writes", what)
		}
	}
	return s.runChecks(ctx, checks)
}

func runDoctorAll(ctx context.Context, s *session) error { return s.runChecks(ctx, doctorChecks()) }

func (s *session) runChecks(ctx context.Context, checks []doctorCheck) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	healthy := true
	for _, check := range checks {
		well, failed := check.run(ctx, s, c)
		healthy, err = healthy && well, errors.Join(err, failed)
		if failed != nil && check.name == "workers" {
			break // the next would ask the same and fail again
		}
	}
	if err == nil && !healthy {
		return &exit{code: exitProblems}
	}
	return err
}

// finding prints what is wrong and what to do about it, or its JSON.
func (s *session) finding(category, host, problem, remedy string, hint bool) {
	if s.wantsJSON() {
		s.json(map[string]any{"category": category, "host": host, "problem": problem, "remedy": remedy, "hint": hint})
		return
	}
	if host != "" {
		problem = host + ": " + problem
	}
	if hint {
		problem = "Hint: " + problem
	}
	s.printf("%s\n", oneLine(problem))
	if remedy != "" {
		s.printf("    %s\n", oneLine(remedy))
	}
}

// findingLine is finding with the problem in the first sentence, and the remedy in the others.
func (s *session) findingLine(category, line string) {
	if !s.wantsJSON() {
		s.printf("%s\n", oneLine(line))
		return
	}
	f := findingOf(category, line)
	s.finding(category, "", f.Problem, f.Remedy, false)
}

func findingOf(category, line string) Finding {
	problem, remedy, _ := strings.Cut(line, ". ")
	return Finding{Category: category, Problem: problem, Remedy: remedy}
}

// allWell says that a check found nothing. As JSON that is no object.
func (s *session) allWell(text string) error {
	if s.wantsJSON() {
		return nil
	}
	return s.printf("%s\n", text)
}

func checkMasters(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	state, err := leading(ctx, c)
	if err != nil {
		if _, refused := c.PlanRecovery(ctx); refused == nil {
			s.finding("masters", "", "Fewer than a majority of the masters run with their journals.", "Start the others. If their journals are lost for good, run goosefs fsadmin journal recover.", false)
		} else if standby, failed := c.Cluster(ctx); failed == nil {
			for _, line := range standby.Problems {
				s.findingLine("masters", line)
			}
			s.printClosedPorts(ctx, c, "master", standby.Masters, nil)
		}
		return false, err
	}
	workers, _ := c.Workers(ctx) // their own check says if that fails
	if open := s.printClosedPorts(ctx, c, "master", state.Masters, workers); open && len(state.Problems) == 0 {
		return true, s.allWell("All masters are in working state.")
	}
	for _, line := range state.Problems {
		s.findingLine("masters", line)
	}
	for _, m := range state.Masters {
		if !m.Available {
			s.checkup.leaveOut(m.Address)
		}
	}
	return false, nil
}

func checkWorkers(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	workers, err := c.Workers(ctx)
	if err != nil {
		return false, err
	}
	if healthy, err = s.printFaults(ctx, c, "workers", "data_at_risk", "few_copies", "silent_worker", "cloned_worker"); err != nil {
		return false, err
	}
	live, lost := byLife(workers)
	healthy = s.printUnreachable(ctx, c, live) && healthy
	state, _ := c.Cluster(ctx) // the check of the masters says if that fails
	healthy = s.printClosedPorts(ctx, c, "worker", state.Masters, live) && healthy
	for _, addr := range onLoopbackAmongOthers(live) {
		healthy = false
		s.findingLine("workers", "Worker "+addr+" has a loopback address, which the other hosts cannot reach. Set goosefs.worker.hostname to its host's name or address, and restart it.")
	}
	for _, w := range lost {
		s.findingLine("workers", fmt.Sprintf("Worker %s is lost: its last report came %s ago. Start it on its host (goosefs worker), or check the network between it and the masters. "+
			"goosefs fsadmin report lost lists the files that only lost workers have. If it is gone for good: goosefs fsadmin decommission %[1]s", addressOf(w), w.LastContact.Round(time.Second)))
	}
	if len(live) == 0 {
		s.findingLine("workers", "No worker reports to the masters: nothing is cached, and no large file can be written. Start one (goosefs worker).")
		return false, nil
	}
	if len(lost) > 0 || !healthy {
		return false, nil
	}
	return true, s.allWell("All workers are in working state.")
}

// onLoopbackAmongOthers returns the workers with loopback addresses, if any worker has an address of a network.
func onLoopbackAmongOthers(workers []client.Worker) (addrs []string) {
	if !slices.ContainsFunc(workers, func(w client.Worker) bool { return net.ParseIP(w.Host).IsGlobalUnicast() }) {
		return nil
	}
	for _, w := range workers {
		if w.Host == "localhost" || net.ParseIP(w.Host).IsLoopback() {
			addrs = append(addrs, addressOf(w))
		}
	}
	return addrs
}

const lostStorageRemedy = "Look at the disk: dmesg, and the worker's log. Mount or replace it, and start the worker again; it does without the folder until then."

func checkStorage(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	workers, err := c.Workers(ctx)
	if err != nil {
		return false, err
	}
	if healthy, err = s.printFaults(ctx, c, "storage", "stalled_disk", "damaged_disk", "failed_spool"); err != nil {
		return false, err
	}
	for _, w := range workers {
		said := false
		for _, tier := range w.Tiers {
			for _, path := range tier.Failed {
				healthy = false
				if s.wantsJSON() {
					s.finding("storage", w.Host, path+" ("+tier.Alias+") is lost", lostStorageRemedy, false)
					continue
				}
				if !said {
					s.printf("The following storage paths are lost in worker %s: \n", w.Host)
				}
				s.printf("%s (%s)\n", path, tier.Alias)
				said = true
			}
		}
		if said {
			s.printf("    %s\n", lostStorageRemedy)
		}
	}
	if healthy {
		return true, s.allWell("All worker storage paths are in working state.")
	}
	return false, nil
}

// checkup is what the checks of one run of doctor share.
type checkup struct {
	health *client.Health  // once asked for
	skip   map[string]bool // addresses of processes that do not answer, and have been named for that
}

func (c *checkup) leaveOut(address string) {
	if c.skip == nil {
		c.skip = make(map[string]bool)
	}
	c.skip[address] = true
}

// printFaults prints the leader's faults of some kinds, and reports whether there are none.
func (s *session) printFaults(ctx context.Context, c cluster, category string, kinds ...string) (healthy bool, err error) {
	probe := category == "sources"
	if s.checkup.health == nil || probe {
		h, err := c.Health(ctx, probe)
		if err != nil {
			return false, err
		}
		s.checkup.health = &h
	}
	healthy = true
	for _, f := range s.checkup.health.Faults {
		if slices.Contains(kinds, f.Kind) {
			hint := f.Kind == "costly_refresh"
			s.finding(category, "", f.Problem, f.Remedy, hint)
			healthy = healthy && hint
		}
	}
	return healthy, nil
}

func checkSources(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	if healthy, err = s.printFaults(ctx, c, "sources", "source", "costly_refresh"); !healthy {
		return false, err
	}
	return true, s.allWell("No source is known to fail.")
}

func checkClients(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	if healthy, err = s.printFaults(ctx, c, "clients", "proxy", "slow_mount"); err != nil {
		return false, err
	}
	if upgraded, err := s.printTakeovers(ctx, c); !upgraded || !healthy {
		return false, err
	}
	return true, s.allWell("No proxy or mount is known to be at fault.")
}

// reachAtOnce is how many workers doctor calls at the same time.
const reachAtOnce = 32

// printUnreachable names the workers that report to the masters, but do not answer this host. It reports whether there are none.
func (s *session) printUnreachable(ctx context.Context, c cluster, live []client.Worker) (healthy bool) {
	failures := make([]error, len(live))
	var calls errgroup.Group
	calls.SetLimit(reachAtOnce)
	for i, w := range live {
		if !mayNotAnswer(w) {
			calls.Go(func() error {
				_, failures[i] = c.Process(ctx, addressOf(w))
				return nil
			})
		}
	}
	_ = calls.Wait()
	healthy = true
	for i, err := range failures {
		if at := addressOf(live[i]); err != nil && ctx.Err() == nil {
			s.checkup.leaveOut(at)
			healthy = false
			s.finding("workers", "", fmt.Sprintf("Worker %s does not answer this host, though the masters list it as live: %v.", at, err),
				"Check whether its process is stopped, and the network between the two hosts, in both directions.", false)
		}
	}
	return healthy
}

// mayNotAnswer reports whether a worker has a fault that doctor names, and that may keep it from describing its host.
func mayNotAnswer(w client.Worker) bool {
	return w.Silent || slices.ContainsFunc(w.Disks, func(d client.DiskFault) bool { return d.State == "hung" })
}

// examined are the processes that doctor asks about themselves.
func (s *session) examined(ctx context.Context, c cluster) ([]process, error) {
	list, err := allMasters(ctx, c)
	if err != nil {
		return nil, err
	}
	workers, err := c.Workers(ctx)
	for _, w := range workers {
		if w.Live && !mayNotAnswer(w) {
			list = append(list, process{"worker", addressOf(w)})
		}
	}
	return slices.DeleteFunc(list, func(p process) bool { return s.checkup.skip[p.address] }), err
}

// checkHosts looks at this host, and has masters and workers look at theirs.
func checkHosts(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	cfg, err := s.conf()
	if err != nil {
		return false, err
	}
	name, err := s.env.hostname()
	if err != nil {
		return false, err
	}
	list, err := s.examined(ctx, c)
	if err != nil {
		return false, err
	}
	sent := time.Now()
	here := hostcheck.Answer{Facts: s.env.host(ctx, cfg, name), Sent: sent, Received: time.Now()}
	here.Folders = nil // those of processes that need not run here
	answers := []hostcheck.Answer{here}
	for _, p := range list {
		sent := time.Now()
		facts, failed := factsOf(ctx, c, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		answers = append(answers, hostcheck.Answer{Facts: facts, Sent: sent, Received: time.Now()})
	}
	return s.printHostFindings(hostFindings(answers)), err
}

// hostFindings are what is wrong with hosts, each once. The first answer is that of the host that asks: only there is it of
// interest whether files can be mounted, and how fast the mount is.
func hostFindings(answers []hostcheck.Answer) (found []hostcheck.Finding) {
	seen := make(map[hostcheck.Finding]bool)
	add := func(list []hostcheck.Finding) {
		for _, f := range list {
			if !seen[f] {
				seen[f] = true
				found = append(found, f)
			}
		}
	}
	for i, a := range answers {
		add(slices.DeleteFunc(a.Findings(), func(f hostcheck.Finding) bool {
			return i > 0 && (f.Check == hostcheck.CheckFuse || f.Check == hostcheck.CheckKernel)
		}))
	}
	add(hostcheck.Clocks(answers))
	return found
}

func (s *session) printHostFindings(found []hostcheck.Finding) (healthy bool) {
	healthy = true
	for _, f := range found {
		s.finding("hosts", f.Host, f.Problem, f.Remedy, f.Hint)
		healthy = healthy && f.Hint
	}
	if len(found) == 0 {
		s.allWell("All hosts are in working state.")
	}
	return healthy
}

// printTakeovers names the mounts of this host that the installed program could not take over, and reports whether there are none.
// Of other hosts it only knows the releases. Those differ during each upgrade, so they get a hint.
func (s *session) printTakeovers(ctx context.Context, c cluster) (healthy bool, err error) {
	mounts, err := c.MountSessions(ctx)
	unlisted := errors.Is(err, fs.ErrPermission)
	if err != nil && !unlisted {
		return false, err
	}
	healthy = true
	if s.env.fallbacks != nil {
		for _, f := range s.env.fallbacks() {
			ofCluster := slices.ContainsFunc(mounts, func(m client.MountSession) bool { return m.Point == f.Point })
			if ofCluster || unlisted {
				healthy = false
				s.finding("clients", "", fmt.Sprintf("The takeover of the mount at %s on this host failed: the earlier program serves it again.", shown(f.Point)),
					fmt.Sprintf("The mount's log has the cause. Correct that and run kill -TERM %d, or unmount and mount again.", f.PID), false)
			}
		}
	}
	if len(mounts) == 0 {
		return healthy, nil
	}
	leader, _ := leading(ctx, c) // the check of the masters reports a failure
	for _, problem := range otherReleases(mounts, leader.Release) {
		s.finding("clients", "", problem, "To upgrade a mount, install the program on its host and run pkill -TERM -f 'goosefs serve-mount' there; "+
			"before Linux 6.9, stop its programs first. If you have, the takeover failed: see the mount's log.", true)
	}
	return healthy, nil
}

// otherReleases returns a sentence for each release, other than the leader's, that connected mounts run.
func otherReleases(mounts []client.MountSession, leader string) (problems []string) {
	const named = 5
	places := map[string][]string{}
	for _, m := range mounts {
		if m.Connected && leader != "" && m.Release != "" && m.Release != leader {
			places[m.Release] = append(places[m.Release], shown(m.Host+":"+m.Point))
		}
	}
	for _, release := range slices.Sorted(maps.Keys(places)) {
		list := places[release]
		if len(list) > named {
			list = append(list[:named], fmt.Sprintf("and %d more", len(list)-named))
		}
		problems = append(problems, fmt.Sprintf("The leading master runs %s, but these mounts run %s: %s.",
			shown(leader), shown(release), strings.Join(list, ", ")))
	}
	return problems
}

const (
	uploadPaused  = 10 * time.Second // without a part; it counts if such uploads hold a quarter of the cache
	uploadStalled = time.Hour        // it always counts
)

// checkUploads tells of the caller's multipart uploads that get no parts; a superuser hears of all. said is false if there are none.
func checkUploads(ctx context.Context, s *session, c cluster) (said, healthy bool, err error) {
	uploads, err := c.Uploads(ctx)
	if errnoOf(err) == syscall.EACCES || err == nil && len(uploads) == 0 {
		return false, true, nil
	} else if err != nil {
		return false, false, err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return false, false, err
	}
	var capacity int64
	live, _ := byLife(workers)
	for _, w := range live {
		for _, t := range w.Tiers {
			capacity += t.Quota
		}
	}
	problem, hint := diagnoseUploads(uploads, capacity)
	if problem == "" {
		return false, true, nil
	}
	s.finding("writes", "", problem, "If their clients are gone, abort them: aws s3api list-multipart-uploads, and abort-multipart-upload. "+
		"The masters do so after goosefs.master.multipart.abandoned.timeout, and earlier if the cache is short of room.", hint)
	return true, hint, nil
}

// diagnoseUploads says what is wrong with some uploads; "" if nothing is. It is only a hint while they leave half of the cache.
func diagnoseUploads(uploads []client.Upload, capacity int64) (problem string, hint bool) {
	var largest client.Upload
	var count, bytes int64
	stalled := false
	for _, u := range uploads {
		if u.Idle < uploadPaused || u.Bytes == 0 {
			continue
		}
		count, bytes, stalled = count+1, bytes+u.Bytes, stalled || u.Idle >= uploadStalled
		if u.Bytes > largest.Bytes {
			largest = u
		}
	}
	if count == 0 || !stalled && bytes < capacity/4 {
		return "", false
	}
	return fmt.Sprintf("%d unfinished multipart upload(s) of S3 clients hold %s of the cache's %s, and get no parts. The largest is %s, by %s, idle for %s.",
		count, humanSize(bytes), humanSize(capacity), shown(largest.Path), largest.Owner,
		largest.Idle.Round(time.Second)), bytes <= capacity/2
}

func consoleVerb() verb {
	return verb{
		name: "console", args: "[--json] [<master's host:port>]",
		summary: "print a link that opens the web console with your rights",
		about: "The link works once, for two minutes, and only at the master that gave it. By default that is the first one that answers. " +
			"Whoever opens the link sees what you may see, for eight hours.",
		examples: []string{"goosefs console", "goosefs console m2:9200"},
		flags:    onlyJSON,
		max:      1,
		run: func(ctx context.Context, s *session) error {
			if _, _, err := net.SplitHostPort(s.arg(0)); err != nil && s.arg(0) != "" {
				return usagef("%s is not the address of a master; write HOST:PORT, as goosefs fs masterInfo prints it", oneLine(s.arg(0)))
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			link, err := c.ConsoleLink(ctx, s.arg(0))
			if err != nil {
				return err
			}
			secrets.Protect(s.flags.App.Writer)
			switch {
			case s.wantsJSON():
				return s.json(map[string]any{"url": link.URL, "user": link.User, "validMs": link.Valid.Milliseconds()})
			case s.watched:
				fmt.Fprintf(s.errOut, "This link logs you in as %s. It works once, for %.0f minutes.\n", shown(cmp.Or(link.User, "nobody")), link.Valid.Minutes())
			}
			return s.printf("%s\n", s.name(link.URL))
		},
	}
}

// The console shows what the commands print with --json, by the following functions.

// Finding is a line of goosefs fsadmin doctor --json.
type Finding struct {
	Category, Host  string
	Problem, Remedy string
	Hint            bool
	Values          []configured // of a property that is not the same everywhere
}

// Diagnose runs goosefs fsadmin doctor in a master with this configuration. The error says what could not be checked.
func Diagnose(ctx context.Context, f *client.FS, cfg *conf.Conf) (found []Finding, err error) {
	here := surroundings{
		hostname: func() (string, error) { return cfg.String("goosefs.master.hostname"), nil },
		host: func(ctx context.Context, c *conf.Conf, name string) hostcheck.Facts {
			facts := hostcheck.Gather(ctx, c, name, nil)
			facts.Fuse, facts.Kernel = "", "" // of interest only where files are mounted
			return facts
		},
	}
	var lines bytes.Buffer
	s := &session{out: bufio.NewWriter(&lines), opened: clientCluster{f}, loaded: cfg, env: env{surroundings: here}}
	if err = runDoctorAll(ctx, s); errors.As(err, new(*exit)) {
		err = nil // it has found something
	}
	s.out.Flush()
	for d := json.NewDecoder(&lines); d.More(); {
		var one Finding
		if err := d.Decode(&one); err != nil {
			return found, err
		}
		found = append(found, one)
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

// Explain is goosefs fs explain of a file, for no host in particular. workers is how many are live.
func Explain(file client.Info, workers int) Explanation {
	return explain(view{here: func(string) bool { return true }, worker: true, workers: workers}, file)
}

// Shown is a name as the commands print it on a terminal: in quotes, if it has characters that would be obeyed rather than shown.
func Shown(name string) string { return shown(name) }
