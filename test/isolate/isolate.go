// Package isolate runs the top-level tests of a package in parallel, each in a process of its own.
//
// It is for tests that mostly wait but cannot use t.Parallel. Tests that serve a mount cannot: a child process of one test closes its
// copies of all descriptors, which publishes the open files of the others, and locks belong to the whole process.
//
// [Run] lists the tests, starts the test binary once for each, and prints a test's output when it has ended. The result looks like that
// of parallel tests, also to go test -json. One test runs for each processor, and more while a processor is idle, up to an explicit
// -parallel. Benchmarks, fuzzing, coverage and profiles stay in one process.
package isolate

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	childVariable = "ISOLATE_CHILD"
	defaultLimit  = 16                    // of tests that run at once
	idleInterval  = 50 * time.Millisecond // between two checks for an idle processor
)

// Run runs the tests and returns the exit code. Call it in TestMain instead of m.Run. What TestMain does before is done again for each
// test, and each inherits its environment.
func Run(m *testing.M) int {
	flag.Parse()
	if os.Getenv(childVariable) != "" {
		os.Unsetenv(childVariable)
		return m.Run()
	}
	if needsOneProcess() {
		return m.Run()
	}
	listed, err := command("-test.list=.").Output()
	if err != nil {
		fmt.Fprintln(os.Stderr, "listing the tests:", err)
		return 1
	}
	tests, err := choose(strings.Fields(string(listed)), option("run"), option("skip"))
	if err != nil || len(tests) < 2 {
		return m.Run() // it reports a bad pattern
	}
	return runAll(tests)
}

// option returns the value of a flag of package testing.
func option(name string) string { return flag.Lookup("test." + name).Value.String() }

func typedOption[T any](name string) T {
	return flag.Lookup("test." + name).Value.(flag.Getter).Get().(T)
}

func needsOneProcess() bool {
	options := []string{"list", "bench", "fuzz", "cpuprofile", "memprofile", "blockprofile", "mutexprofile", "trace"}
	return testing.CoverMode() != "" || slices.ContainsFunc(options, func(name string) bool { return option(name) != "" })
}

// command is the test binary with its arguments, and more that override them.
func command(overrides ...string) *exec.Cmd {
	args := os.Args[1:]
	flags := len(args) - flag.NArg()
	if flags > 0 && args[flags-1] == "--" {
		flags--
	}
	cmd := exec.Command("/proc/self/exe", slices.Concat(args[:flags], overrides, []string{"-test.testlogfile="}, args[flags:])...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), childVariable+"=1", "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = 10 * time.Second // a process that the test has left behind may keep the output open
	return cmd
}

func runAll(pending []test) (code int) {
	report := newReport(os.Stdout, option("v"))
	limit, timeout, start := maxRunning(), typedOption[time.Duration]("timeout"), time.Now()
	results := make(chan result)
	for running := 0; running > 0 || len(pending) > 0; {
		if len(pending) > 0 && running < limit && (running < runtime.GOMAXPROCS(0) || processorIdle()) {
			next, left := pending[0], timeout
			if timeout > 0 {
				left = max(timeout-time.Since(start), time.Millisecond)
			}
			report.started(next.name)
			go func() { results <- next.run(left) }()
			pending = pending[1:]
			running++
		}
		select {
		case <-time.After(idleInterval):
		case r := <-results:
			running--
			report.ended(r)
			if r.err != nil {
				code = 1
			}
			if r.err != nil && typedOption[bool]("failfast") {
				pending = nil
			}
		}
	}
	report.summary(code == 0)
	return code
}

func maxRunning() int {
	limit := max(defaultLimit, runtime.GOMAXPROCS(0))
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.parallel" {
			limit = max(1, typedOption[int]("parallel"))
		}
	})
	return limit
}

// processorIdle reports whether fewer threads are runnable than there are processors, not counting the caller.
func processorIdle() bool {
	text, err := os.ReadFile("/proc/loadavg")
	var average float64
	var runnable int
	_, malformed := fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable)
	return err == nil && malformed == nil && runnable-1 < runtime.GOMAXPROCS(0)
}

// result is how the process of a test has ended.
type result struct {
	name          string
	output        string
	err           error
	wall, process time.Duration
}

func (t test) run(timeout time.Duration) result {
	cmd, start := command("-test.run="+t.pattern, "-test.timeout="+timeout.String()), time.Now()
	output, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrWaitDelay) {
		err = nil
	}
	r := result{name: t.name, output: string(output), err: err, wall: time.Since(start)}
	if state := cmd.ProcessState; state != nil {
		r.process = state.UserTime() + state.SystemTime()
	}
	return r
}

// test is a top-level test, with the value of -run that selects it and the wanted subtests.
type test struct{ name, pattern string }

// choose applies -run and -skip to the output of -list.
func choose(names []string, run, skip string) (tests []test, err error) {
	wanted, err := parse(run)
	if err != nil {
		return nil, err
	}
	unwanted, err := parse(skip)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		var patterns []string
		for _, a := range wanted {
			if a.test.MatchString(name) {
				patterns = append(patterns, "^"+name+"$"+a.subtests)
			}
		}
		skipped := strings.HasPrefix(name, "Benchmark")
		for _, a := range unwanted {
			skipped = skipped || skip != "" && a.subtests == "" && a.test.MatchString(name)
		}
		if len(patterns) > 0 && !skipped {
			tests = append(tests, test{name, strings.Join(patterns, "|")})
		}
	}
	return tests, nil
}

// alternative is a part of a pattern between two bars.
type alternative struct {
	test     *regexp.Regexp
	subtests string // empty, or the rest from its first slash on
}

func parse(pattern string) (alternatives []alternative, err error) {
	for _, part := range split(pattern, '|') {
		head := split(part, '/')[0]
		test, err := regexp.Compile(head)
		if err != nil {
			return nil, err
		}
		alternatives = append(alternatives, alternative{test, part[len(head):]})
	}
	return alternatives, nil
}

// split cuts a pattern at each separator outside of brackets and parentheses, as package testing does.
func split(pattern string, separator byte) (parts []string) {
	start, brackets, parentheses := 0, 0, 0
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '[':
			brackets++
		case c == ']':
			brackets = max(0, brackets-1)
		case brackets > 0:
		case c == '(':
			parentheses++
		case c == ')':
			parentheses--
		case c == separator && parentheses == 0:
			parts, start = append(parts, pattern[start:i]), i+1
		}
	}
	return append(parts, pattern[start:])
}

// report joins the output of the processes into that of one test binary.
type report struct {
	out     io.Writer
	verbose bool
	marker  string // starts the lines that go test -json interprets
}

// newReport takes the value of -test.v.
func newReport(out io.Writer, v string) report {
	r := report{out: out, verbose: v != "false"}
	if v == "test2json" {
		r.marker = "\x16"
	}
	return r
}

// started names a test at once, so that a run that hangs shows which tests are open.
func (r report) started(name string) {
	if r.verbose {
		fmt.Fprintf(r.out, "%[1]s=== RUN   %[2]s\n%[1]s=== PAUSE %[2]s\n", r.marker, name)
	}
}

func (r report) ended(result result) {
	resumed := fmt.Sprintf("%s=== CONT  %s\n", r.marker, result.name)
	if r.verbose {
		fmt.Fprintf(r.out, "%s    processor time: %.2fs\n", resumed, result.process.Seconds())
	}
	output := strings.Replace(result.output, r.marker+"=== RUN   "+result.name+"\n", "", 1)
	// A crash, or a check after the tests, fails the process without a verdict on the test.
	unexplained := result.err != nil && !strings.Contains(output, "--- FAIL: "+result.name+" (")
	for line := range strings.Lines(output) {
		line = strings.TrimSuffix(line, "\n")
		text := strings.TrimPrefix(line, r.marker)
		if unexplained && strings.HasPrefix(text, "--- PASS: "+result.name+" (") {
			fmt.Fprint(r.out, resumed)
		} else if text != "PASS" && text != "FAIL" && !(unexplained && strings.TrimSpace(text) == "=== NAME") {
			fmt.Fprintln(r.out, line)
		}
	}
	if unexplained {
		fmt.Fprintf(r.out, "    its process ended with: %v\n%s--- FAIL: %s (%.2fs)\n", result.err, r.marker, result.name, result.wall.Seconds())
	}
}

func (r report) summary(passed bool) {
	verdict := "FAIL"
	if passed {
		verdict = "PASS"
	}
	fmt.Fprintln(r.out, r.marker+verdict)
}
