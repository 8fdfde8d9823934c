package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

type reportOptions struct {
	strict bool   // a skip that is not expected fails the run
	left   string // not empty: a later run completes this one, and this says so in place of the skips
	err    error  // a failure of the run itself
}

// report writes the end of a run, and reports whether the run passed. The failures come last, where a shortened log still has them.
func report(w io.Writer, stages []*stage, expected []expectation, o reportOptions) bool {
	var faults []string
	writeStages(w, stages)
	skips := skipsOf(stages, expected)
	if o.left != "" {
		fmt.Fprintln(w, o.left)
	} else if unexpected := writeAllSkips(w, skips); unexpected > 0 && o.strict {
		faults = append(faults, "a skip is not expected: provide what the test needs, or add it to the expected skips")
	}
	for _, s := range stages {
		if s.failed() {
			faults = append(faults, "stage "+s.name)
			fmt.Fprintf(w, "\n== failures of stage %s\n%s%s", s.name, strings.Join(s.other, ""), strings.Join(s.failures, ""))
			if s.err != nil {
				fmt.Fprintln(w, s.err)
			}
		}
	}
	if o.err != nil {
		faults = append(faults, o.err.Error())
	}
	writeExcerpts(w, stages)
	fmt.Fprintln(w)
	for _, fault := range faults {
		fmt.Fprintln(w, "FAIL:", fault)
	}
	writeCounts(w, stages, len(faults))
	return len(faults) == 0
}

// writeExcerpts repeats how each failure begins. The logs of a cluster would otherwise push all causes out of the last screen.
func writeExcerpts(w io.Writer, stages []*stage) {
	const screen = 40
	var failures []string
	for _, s := range stages {
		failures = append(failures, s.failures...)
	}
	if strings.Count(strings.Join(failures, ""), "\n") <= screen {
		return
	}
	fmt.Fprintln(w, "\n== first lines of the failures")
	for _, failure := range failures {
		for _, line := range excerptOf(failure) {
			fmt.Fprintf(w, "%.240s\n", line)
		}
	}
}

// excerptOf returns the first lines of a failure, and its last exception: Python names the cause at the end of a traceback.
func excerptOf(failure string) []string {
	const lines = 6
	all := strings.Split(strings.TrimSpace(failure), "\n")
	first := min(lines, len(all))
	exception := regexp.MustCompile(`^\s*[\w.]+(Error|Exception): `)
	for _, line := range slices.Backward(all[first:]) {
		if exception.MatchString(line) {
			return append(all[:first], line)
		}
	}
	return all[:first]
}

func writeStages(w io.Writer, stages []*stage) {
	fmt.Fprintln(w, "\n== stages")
	for _, s := range stages {
		if !s.reused.IsZero() {
			fmt.Fprintf(w, "%-16s reused: its inputs are those with which it passed on %s\n", s.name, s.reused.Format("2006-01-02 at 15:04"))
			continue
		}
		result := "ok"
		if s.failed() {
			result = "FAIL"
		} else if s.lacks != "" {
			result = "skipped"
		}
		fmt.Fprintf(w, "%-16s %-7s %7s, CPU %7s, %5d tests\n", s.name, result, s.took.Round(time.Second), s.cpu.Round(time.Second), len(s.ran))
	}
}

// writeCounts writes the last lines. A fault outside any test, such as a linter's finding, counts as failed, too. A test that has passed
// only in reused stages does not count.
func writeCounts(w io.Writer, stages []*stage, faults int) {
	count, subtests, reused := map[string]int{}, 0, 0
	outcomes := outcomesOf(stages)
	fresh := outcomesOf(slices.DeleteFunc(slices.Clone(stages), func(s *stage) bool { return !s.reused.IsZero() }))
	for t, outcome := range outcomes {
		if outcome == "pass" && fresh[t] != "pass" {
			reused++
		} else {
			count[outcome]++
		}
		if strings.Contains(t.name, "/") {
			subtests++
		}
	}
	if reused > 0 {
		fmt.Fprintf(w, "%d passes are reused, and not counted in the last line\n", reused)
	}
	fmt.Fprintf(w, "%d tests and %d subtests\n", len(outcomes)-subtests, subtests)
	fmt.Fprintf(w, "%d passed, %d failed, %d skipped\n", count["pass"], max(count["fail"], faults), count["skip"])
}

// writeAllSkips writes the skips by their reasons, and returns how many are not expected.
func writeAllSkips(w io.Writer, skips []skip) (unexpected int) {
	var reasons []string
	for _, s := range skips {
		if s.reason == "" {
			unexpected++
		} else if !slices.Contains(reasons, s.reason) {
			reasons = append(reasons, s.reason)
		}
	}
	fmt.Fprintf(w, "\n== skipped: %d expected, %d not expected\n", len(skips)-unexpected, unexpected)
	for _, reason := range reasons {
		writeSkips(w, reason, skips, reason)
	}
	if unexpected > 0 {
		writeSkips(w, "NOT EXPECTED", skips, "")
	}
	return unexpected
}

// writeSkips writes the skips that have the reason: a line for each package and message.
func writeSkips(w io.Writer, heading string, skips []skip, reason string) {
	type group struct{ pkg, message string }
	var groups []group
	names := map[group][]string{}
	for _, s := range skips {
		if g := (group{s.pkg, s.message}); s.reason == reason {
			if names[g] == nil {
				groups = append(groups, g)
			}
			names[g] = append(names[g], s.name)
		}
	}
	fmt.Fprintf(w, "%s:\n", heading)
	for _, g := range groups {
		fmt.Fprintf(w, "    %s %s: %s\n", g.pkg, strings.Join(names[g], " "), g.message)
	}
}
