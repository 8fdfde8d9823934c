package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// results is the folder in which a run leaves its outcome, for people and for a later run:
//
//	STAGE.log      the stage's output, with the events of go test -json, and at last an event of the stage itself
//	STAGE.skipped  for each package in which the stage skipped tests unexpectedly, its path and a pattern of them for go test -run
//	tests.txt      a sorted line for each test and subtest of the run: package, name, and pass, fail or skip
type results string

func (r results) path(name string) string { return filepath.Join(string(r), name) }

// begin removes the earlier outcome of a stage, and returns its new log.
func (r results) begin(stage string) (*os.File, error) {
	if err := os.MkdirAll(string(r), 0o755); err != nil {
		return nil, err
	}
	if err := os.RemoveAll(r.path(stage + ".skipped")); err != nil {
		return nil, err
	}
	return os.Create(r.path(stage + ".log"))
}

// load returns a stage of an earlier run.
func (r results) load(name string) *stage {
	s := newStage(name)
	log, err := os.ReadFile(r.path(name + ".log"))
	s.replay(log)
	if err != nil {
		s.err = fmt.Errorf("stage %s has not run: %w", name, err)
	}
	return s
}

// writeSkipped writes STAGE.skipped.
func (r results) writeSkipped(s *stage, expected []expectation) error {
	patterns := map[string][]string{}
	for _, skip := range skipsOf([]*stage{s}, expected) {
		if skip.reason == "" {
			patterns[skip.pkg] = append(patterns[skip.pkg], "^"+strings.ReplaceAll(regexp.QuoteMeta(skip.name), "/", "$/^")+"$")
		}
	}
	var text strings.Builder
	for _, pkg := range slices.Sorted(maps.Keys(patterns)) {
		fmt.Fprintln(&text, pkg, strings.Join(patterns[pkg], "|"))
	}
	return os.WriteFile(r.path(s.name+".skipped"), []byte(text.String()), 0o644)
}

// writeTests writes tests.txt.
func (r results) writeTests(stages []*stage) error {
	outcomes := outcomesOf(stages)
	var text strings.Builder
	for _, t := range slices.SortedFunc(maps.Keys(outcomes), test.compare) {
		fmt.Fprintln(&text, t.pkg, t.name, outcomes[t])
	}
	return os.WriteFile(r.path("tests.txt"), []byte(text.String()), 0o644)
}

// outcomesOf returns pass, fail or skip for each test. A failure in one stage outweighs a pass in another, and that a skip.
func outcomesOf(stages []*stage) map[test]string {
	outcomes := map[test]string{}
	for _, s := range stages {
		for t := range s.skipped {
			if outcomes[t] == "" {
				outcomes[t] = "skip"
			}
		}
		for t, passed := range s.ran {
			if !passed {
				outcomes[t] = "fail"
			} else if outcomes[t] != "fail" {
				outcomes[t] = "pass"
			}
		}
	}
	return outcomes
}
