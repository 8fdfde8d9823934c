package shell

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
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
