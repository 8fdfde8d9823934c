package shell

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
)

func validateEnvVerb() verb {
	return verb{
		name: "validateEnv", args: "<local|master|worker|all|masters|workers|list> [name]",
		summary: "check whether hosts are ready for goosefs",
		about: "local, master and worker check this host, before goosefs is started there. masters, workers and all ask the processes that run, " +
			"on their hosts. A name chooses the tasks that begin with it. The exit code is 1 if a task fails.",
		examples: []string{"goosefs validateEnv local", "goosefs validateEnv worker worker.storage", "goosefs validateEnv list"},
		flags:    onlyJSON,
		min:      1, max: 2,
		run: runValidateEnv,
	}
}

// A task is one thing that is checked before a process is started.
type task struct {
	name, about    string
	master, worker bool // which processes need it
	check          string
	run            func(s *session, c *conf.Conf, f hostcheck.Facts) []hostcheck.Finding // nil: the findings of check
}

func envTasks() []task {
	port := func(property string) func(*session, *conf.Conf, hostcheck.Facts) []hostcheck.Finding {
		return func(s *session, c *conf.Conf, f hostcheck.Facts) []hostcheck.Finding {
			return s.checkPort(c, f.Host, property)
		}
	}
	return []task{
		{name: "cluster.names", about: "the names of this host and of the masters resolve", master: true, worker: true, check: hostcheck.CheckNames},
		{name: "fuse", about: "files can be mounted", worker: true, check: hostcheck.CheckFuse},
		{name: "kernel", about: "mounts read the disks of workers directly", worker: true, check: hostcheck.CheckKernel},
		{name: "master.journal.port.available", about: "nobody else listens there", master: true, run: port("goosefs.master.embedded.journal.port")},
		{name: "master.journal.storage", about: "the journal can be written", master: true, run: checkJournal},
		{name: "master.rpc.port.available", about: "nobody else listens there", master: true, run: port("goosefs.master.rpc.port")},
		{name: "ulimit.nofile", about: "processes may have enough files open", master: true, worker: true, check: hostcheck.CheckFiles},
		{name: "worker.rpc.port.available", about: "nobody else listens there", worker: true, run: port("goosefs.worker.rpc.port")},
		{name: "worker.storage", about: "the folders of the tiers can be written, and their disks are as large as their quotas", worker: true, check: hostcheck.CheckDisk},
	}
}

func runValidateEnv(ctx context.Context, s *session) error {
	kind := s.arg(0)
	switch kind {
	case "list":
		for _, t := range envTasks() {
			if s.wantsJSON() {
				s.json(map[string]string{"task": t.name, "about": t.about})
				continue
			}
			s.printf("%s: %s\n", t.name, t.about)
		}
		return nil
	case "all", "masters", "workers":
		return s.validateRunning(ctx, kind)
	case "local", "master", "worker":
	default:
		return usagef("invalid target %q; one of local, master, worker, all, masters, workers, list", kind)
	}
	var chosen []task
	for _, t := range envTasks() {
		if strings.HasPrefix(t.name, s.arg(1)) && (kind == "local" || t.master && kind == "master" || t.worker && kind == "worker") {
			chosen = append(chosen, t)
		}
	}
	if len(chosen) == 0 {
		return usagef("no task of %s begins with %q; goosefs validateEnv list names them", kind, s.arg(1))
	}
	role := conf.RoleMaster
	if kind == "worker" {
		role = conf.RoleWorker
	}
	c, _, err := s.env.load(role)
	if err != nil {
		return err
	}
	host, err := s.env.hostname()
	if err != nil {
		return err
	}
	facts := s.env.host(ctx, c, host)
	var sum verdicts
	for _, t := range chosen {
		var found []hostcheck.Finding
		if t.run != nil {
			found = t.run(s, c, facts)
		} else {
			found = only(facts.Findings(), t.check)
		}
		sum.add(s, t.name, found)
	}
	return sum.print(s)
}

// validateRunning has processes look at their hosts.
func (s *session) validateRunning(ctx context.Context, target string) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	list, err := s.processes(ctx, c, target)
	if err != nil {
		return err
	}
	var sum verdicts
	for _, p := range list {
		facts, err := factsOf(ctx, c, p)
		if stops(err) {
			return err
		}
		if err != nil {
			sum.add(s, p.String(), []hostcheck.Finding{{Problem: err.Error(), Remedy: "Look into the log of the process, or start it again."}})
			continue
		}
		sum.add(s, p.String(), facts.Findings())
	}
	return sum.print(s)
}

// factsOf is what a process finds on its host.
func factsOf(ctx context.Context, c cluster, p process) (f hostcheck.Facts, err error) {
	x, err := c.Process(ctx, p.address)
	if err == nil {
		err = json.Unmarshal(x.Host, &f)
	}
	if p.kind == "master" {
		f.Folders = nil // it has the properties of workers, but not their folders
	}
	return f, err
}

func only(found []hostcheck.Finding, check string) (chosen []hostcheck.Finding) {
	for _, f := range found {
		if f.Check == check {
			chosen = append(chosen, f)
		}
	}
	return chosen
}

// verdicts count how tasks ended.
type verdicts struct{ failures, warnings int }

func (v *verdicts) add(s *session, name string, found []hostcheck.Finding) {
	failed := slices.ContainsFunc(found, func(f hostcheck.Finding) bool { return !f.Hint })
	switch {
	case failed:
		v.failures++
	case len(found) > 0:
		v.warnings++
	}
	if s.wantsJSON() {
		problems := []map[string]any{}
		for _, f := range found {
			problems = append(problems, map[string]any{"problem": f.Problem, "remedy": f.Remedy, "hint": f.Hint})
		}
		s.json(map[string]any{"task": name, "ok": !failed, "problems": problems})
		return
	}
	word := s.coloured(green, "OK")
	for _, f := range found {
		if !f.Hint {
			word = s.coloured(red, "FAILED")
			break
		}
		word = s.coloured(yellow, "WARNING")
	}
	s.sayf("Validating %s... %s\n", name, word)
	for _, f := range found {
		s.printf("    %s\n    %s\n", oneLine(f.Problem), oneLine(f.Remedy))
	}
}

func (v *verdicts) print(s *session) error {
	switch {
	case s.wantsJSON():
	case v.failures+v.warnings == 0:
		return s.printf("Validation succeeded.\n")
	default:
		s.printf("%d failures, %d warnings, 0 skipped.\n", v.failures, v.warnings)
	}
	if v.failures > 0 {
		return &exit{code: exitProblems}
	}
	return nil
}

// checkPort looks whether a process could listen at the port of a property.
func (s *session) checkPort(c *conf.Conf, host, property string) []hostcheck.Finding {
	port, bind := c.Int(property), "goosefs.master.bind.host"
	if strings.HasPrefix(property, "goosefs.worker.") {
		bind = "goosefs.worker.bind.host"
	}
	err := s.env.listen(net.JoinHostPort(c.String(bind), strconv.Itoa(port)))
	if err == nil {
		return nil
	}
	remedy := "Choose another " + property + "."
	if errors.Is(err, syscall.EADDRINUSE) {
		remedy = "If goosefs runs there already, all is well. Otherwise stop what listens there (ss -ltnp sport = :" + strconv.Itoa(port) + " names it), or choose another " + property + "."
	}
	return []hostcheck.Finding{{Host: host, Problem: err.Error(), Remedy: remedy}}
}

// checkJournal looks at the folders of a master.
func checkJournal(_ *session, c *conf.Conf, f hostcheck.Facts) []hostcheck.Finding {
	f.Folders = []hostcheck.Folder{hostcheck.FolderOf(c, "goosefs.master.journal.folder"), hostcheck.FolderOf(c, "goosefs.master.metastore.dir")}
	return only(f.Findings(), hostcheck.CheckDisk)
}
