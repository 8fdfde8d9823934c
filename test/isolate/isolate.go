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
	"os"
	"os/exec"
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
