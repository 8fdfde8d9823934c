package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// report writes the end of a run. It returns the stages that failed, and how many skips are not expected.
func report(w io.Writer, stages []*stage, expected []expectation) (failed []string, unexpected int) {
	for _, s := range stages {
		if s.failed() {
			failed = append(failed, s.name)
			fmt.Fprintf(w, "\n== failures of make %s\n%s%s", s.name, strings.Join(s.failures, ""), strings.Join(s.other, ""))
			if s.err != nil {
				fmt.Fprintln(w, s.err)
			}
		}
	}
	fmt.Fprintln(w, "\n== stages")
	for _, s := range stages {
		result := "ok"
		if s.failed() {
			result = "FAIL"
		} else if s.lacks != "" {
			result = "skipped"
		}
		fmt.Fprintf(w, "%-16s %-7s %7s, CPU %7s, %5d tests\n", s.name, result, s.took.Round(time.Second), s.cpu.Round(time.Second), len(s.ran))
	}
	skips := skipsOf(stages, expected)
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
	return failed, unexpected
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
