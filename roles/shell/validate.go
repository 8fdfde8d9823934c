package shell

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

func validateConfVerb() verb {
	return verb{
		name: "validateConf", summary: "check the configuration of this host",
		about: "It is read as a master, a worker, a proxy, a mount and a command would read it. Unknown properties and likely mistakes in tiers are warnings, " +
			"values that cannot be are errors. So is a security setting that is empty or mistyped.",
		examples: []string{"goosefs validateConf"},
		flags:    onlyJSON,
		run: func(_ context.Context, s *session) error {
			if !s.wantsJSON() {
				s.printf("Validating configuration.\n")
			}
			said := make(map[string]bool)
			once := func(level, text string) {
				switch {
				case said[text]:
				case s.wantsJSON():
					s.json(map[string]string{"level": level, "problem": text})
				default:
					s.printf("%s %s\n", level, cmdline.OneLine(text))
				}
				said[text] = true
			}
			failed := false
			for _, role := range []conf.Role{conf.RoleUser, conf.RoleMaster, conf.RoleWorker, conf.RoleProxy, conf.RoleFuse} {
				c, warnings, err := s.env.load(role)
				for _, w := range warnings {
					once("WARNING", w.String())
				}
				if err == nil && role == conf.RoleWorker {
					for _, f := range hostcheck.OversizedQuotas(c) {
						once("WARNING", f.Problem+". "+f.Remedy)
					}
				}
				for _, e := range split(err) {
					failed = true
					once("ERROR", e.Error())
				}
			}
			if failed {
				return &exit{code: exitFailure, text: "Configuration is invalid."}
			}
			if s.wantsJSON() {
				return nil
			}
			return s.printf("Configuration is valid.\n")
		},
	}
}

// split takes joined errors apart.
func split(err error) []error {
	var joined interface{ Unwrap() []error }
	switch {
	case err == nil:
		return nil
	case errors.As(err, &joined):
		var all []error
		for _, e := range joined.Unwrap() {
			all = append(all, split(e)...)
		}
		return all
	}
	return []error{err}
}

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
			return checkPort(s, c, f.Host, property)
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
		return validateRunning(ctx, s, kind)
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
func validateRunning(ctx context.Context, s *session, target string) error {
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
		facts, err := doctor.FactsOf(ctx, c, p)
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
		s.printf("    %s\n    %s\n", cmdline.OneLine(f.Problem), cmdline.OneLine(f.Remedy))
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
func checkPort(s *session, c *conf.Conf, host, property string) []hostcheck.Finding {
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

func runTestsVerb(name string) verb {
	return verb{
		name: name, args: "[--directory <path>] [--operation <operation>] [--readType <type>] [--writeType <type>]",
		summary: "write and read files with every write type and read type",
		about: "The files are made in the directory default_tests_files below --directory, and removed. " +
			"Without further flags there are 24 tests: 2 operations, 3 read types, 4 write types. The exit code is 1 if one fails.",
		examples: []string{"goosefs " + name, "goosefs " + name + " --directory /data --writeType CACHE_THROUGH"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				&cli.StringFlag{Name: "directory", Usage: "where to write", Value: "/"},
				&cli.StringFlag{Name: "operation", Usage: "one of " + strings.Join(testOperations(), ", ")},
				&cli.StringFlag{Name: "readType", Usage: "one of " + strings.Join(slices.Sorted(maps.Keys(testReads())), ", ")},
				&cli.StringFlag{Name: "writeType", Usage: "one of " + strings.Join(slices.Sorted(maps.Keys(testWrites())), ", ")},
			}
		},
		run: runRunTests,
	}
}

// testOperations: the first reads a file at once, the second in small pieces.
func testOperations() []string { return []string{"BASIC", "BASIC_NON_BYTE_BUFFER"} }

func testReads() map[string]client.ReadPolicy {
	return map[string]client.ReadPolicy{"CACHE_PROMOTE": client.CachePromote, "CACHE": client.Cache, "NO_CACHE": client.NoCache}
}

func testWrites() map[string]client.WriteType {
	return map[string]client.WriteType{"MUST_CACHE": client.MustCache, "CACHE_THROUGH": client.CacheThrough, "THROUGH": client.Through, "ASYNC_THROUGH": client.AsyncThrough}
}

func runRunTests(ctx context.Context, s *session) error {
	operations := testOperations()
	if one := s.flags.String("operation"); one != "" {
		if !slices.Contains(operations, one) {
			return usagef("invalid operation %q; one of %s", one, strings.Join(operations, ", "))
		}
		operations = []string{one}
	}
	reads, err := chosenOf(s, "readType", testReads())
	if err != nil {
		return err
	}
	writes, err := chosenOf(s, "writeType", testWrites())
	if err != nil {
		return err
	}
	top, err := cleanPath(s.flags.String("directory"))
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	dir := join(top, "default_tests_files")
	if err := c.Mkdir(ctx, dir, client.MkdirOptions{Recursive: true, AllowExists: true}); err != nil {
		return err
	}
	failed := 0
	for _, operation := range operations {
		for _, read := range reads {
			for _, write := range writes {
				s.sayf("runTest --operation %s --readType %s --writeType %s\n", operation, read, write)
				path := join(dir, operation+"_"+read+"_"+write)
				err := testFile(ctx, c, path, operation == "BASIC", testReads()[read], testWrites()[write])
				if stops(err) {
					return err
				}
				if err != nil {
					failed++
					s.sayf("%s\n%s\n", s.coloured(red, "Failed the test!"), safe(err))
					continue
				}
				s.sayf("%s\n", s.coloured(green, "Passed the test!"))
			}
		}
	}
	if err := c.Remove(ctx, dir, client.RemoveOptions{Recursive: true}); err != nil {
		s.report(err)
	}
	s.sayf("Number of failed tests: %d\n", failed)
	if failed > 0 {
		return &exit{code: exitProblems}
	}
	return s.result()
}

// chosenOf are the names that a flag leaves.
func chosenOf[T any](s *session, flag string, all map[string]T) ([]string, error) {
	if _, err := choose(s, flag, all); err != nil {
		return nil, err
	}
	if one := s.flags.String(flag); one != "" {
		return []string{one}, nil
	}
	return slices.Sorted(maps.Keys(all)), nil
}

// testFile writes a file, reads it, and compares. The file that an earlier test left is replaced.
func testFile(ctx context.Context, c cluster, path string, whole bool, read client.ReadPolicy, write client.WriteType) error {
	if err := c.Remove(ctx, path, client.RemoveOptions{}); err != nil && !isNotExist(err) {
		return err
	}
	data := make([]byte, 100_000)
	random := rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%-32.32s", path))))
	random.Read(data)
	w := writing{named: write, buffer: readChunk}
	err := w.fill(ctx, c, path, 0, func(to newFile) error { return pour(to, bytes.NewReader(data), w.buffer) })
	if err != nil {
		return err
	}
	info, err := c.Stat(ctx, path, client.StatOptions{})
	if err != nil {
		return err
	}
	info.ReadPolicy = read
	f := c.OpenInfo(info)
	defer f.Close()
	piece := 1000
	if whole {
		piece = len(data)
	}
	var got bytes.Buffer
	if err := copyRange(ctx, &got, f, 0, info.Length, piece); err != nil {
		return err
	}
	if !bytes.Equal(got.Bytes(), data) {
		return fmt.Errorf("%s does not hold what was written, read %d bytes at a time", path, piece)
	}
	return nil
}
