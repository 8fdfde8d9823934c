package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A stage is one target of stages.mk, and what came of it.
type stage struct {
	name  string
	lacks string // what the machine lacks, if the stage did not run
	ended bool
	err   error
	took  time.Duration
	cpu   time.Duration // of the processes that were waited for: a stage with little can run beside another

	key    string    // in the record; empty if the stage cannot be recorded
	reused time.Time // when it passed, if that takes the place of running it

	ran      map[test]bool     // true: passed, false: failed
	skipped  map[test][]string // with the test's messages
	failures []string          // the whole output of each
	other    []string          // lines that are not of a test

	open map[test][]string // the output of tests and packages that have not ended
}

// An event is a line of go test -json, or the end of a stage.
type event struct {
	Action, Package, Test, Output string
	Elapsed, CPU                  float64 // seconds
}

// stageEnd is the action of a stage's last event. Its output is the error, if there was one.
const stageEnd = "stage-end"

// A test without a name is its package.
type test struct{ pkg, name string }

func (a test) compare(b test) int { return strings.Compare(a.pkg+" "+a.name, b.pkg+" "+b.name) }

func newStage(name string) *stage {
	return &stage{name: name, ran: map[test]bool{}, skipped: map[test][]string{}, open: map[test][]string{}}
}

func (s *stage) failed() bool { return s.err != nil || len(s.failures) > 0 }

// passed reports whether the stage has run to its end without a failure, and each test that it skipped has run elsewhere or is expected to
// skip. The skips are those of the whole run.
func (s *stage) passed(skips []skip) bool {
	return s.ended && !s.failed() && !slices.ContainsFunc(skips, func(k skip) bool { return k.reason == "" && s.skipped[k.test] != nil })
}

// replay reads the log of an earlier run.
func (s *stage) replay(log []byte) {
	for line := range strings.Lines(string(log)) {
		s.read(line)
	}
	s.end()
	if !s.ended {
		s.err = fmt.Errorf("stage %s has not run to its end", s.name)
	}
}

// read takes a line of the stage's output, which may be an event of go test -json. It returns what to show at once.
func (s *stage) read(line string) (show string) {
	var e event
	if json.Unmarshal([]byte(line), &e) != nil || e.Action == "" {
		s.other = append(s.other, line)
		return line
	}
	t := test{e.Package, e.Test}
	output := s.open[t]
	switch e.Action {
	case stageEnd:
		s.ended, s.took, s.cpu = true, time.Duration(e.Elapsed*float64(time.Second)), time.Duration(e.CPU*float64(time.Second))
		if e.Output != "" {
			s.err = errors.New(e.Output)
		}
	case "build-output":
		s.other = append(s.other, e.Output)
		return e.Output
	case "run":
		s.open[t] = nil
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			s.open[t] = append(output, e.Output)
		}
		if strings.HasPrefix(e.Output, "--- FAIL") || t.name == "" && endsPackage(e.Output) {
			return e.Output
		}
	case "skip":
		delete(s.open, t)
		if t.name != "" { // not a package without tests
			s.skipped[t] = messagesOf(strings.Join(output, ""))
		}
	case "pass", "fail":
		delete(s.open, t)
		if t.name == "" {
			s.endPackage(t.pkg, e.Action == "fail")
		} else {
			s.ran[t] = e.Action == "pass"
		}
		// A race is reported in the output of whichever test wrote last.
		if text := strings.Join(output, ""); e.Action == "fail" || strings.Contains(text, "WARNING: DATA RACE") {
			s.failures = append(s.failures, headingFirst(output))
		}
	}
	return ""
}

// endsPackage reports whether a line of go test has the result of a package.
func endsPackage(line string) bool {
	return strings.HasPrefix(line, "ok  \t") || strings.HasPrefix(line, "FAIL\t")
}

// endPackage keeps the output of the tests that a panic or the time limit has cut short.
func (s *stage) endPackage(pkg string, failed bool) {
	for _, t := range slices.SortedFunc(maps.Keys(s.open), test.compare) {
		if t.pkg != pkg {
			continue
		}
		if output := s.open[t]; failed {
			if t.name != "" {
				s.ran[t] = false
			}
			s.failures = append(s.failures, "--- did not end: "+t.pkg+" "+t.name+"\n"+strings.Join(output, ""))
		}
		delete(s.open, t)
	}
}

// end takes the end of the output. A package that is still open was killed with go test.
func (s *stage) end() {
	for _, t := range slices.SortedFunc(maps.Keys(s.open), test.compare) {
		s.endPackage(t.pkg, true)
	}
}

// headingFirst puts the line "--- FAIL" above what the test logged, as go test does without -v.
func headingFirst(output []string) string {
	i := slices.IndexFunc(output, func(line string) bool { return strings.HasPrefix(line, "--- FAIL") })
	if i < 0 {
		return strings.Join(output, "")
	}
	return output[i] + strings.Join(output[:i], "") + strings.Join(output[i+1:], "")
}

var logged = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: (.*(?:\n {8}.*)*)`)

// messagesOf are what a test has logged, each on one line, the last first. A cleanup may log after t.Skip, so each may be the reason.
func messagesOf(output string) (messages []string) {
	for _, m := range slices.Backward(logged.FindAllStringSubmatch(output, -1)) {
		messages = append(messages, strings.Join(strings.Fields(m[1]), " "))
	}
	if messages == nil {
		return []string{"no reason given"}
	}
	return messages
}
