package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An expectation is a line of the file of expected skips: "WHERE | MESSAGE | REASON".
type expectation struct {
	where   *regexp.Regexp // "PACKAGE TEST", or "stage NAME" for a whole stage
	message *regexp.Regexp
	reason  string
}

func parseExpected(text string) (all []expectation, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		f := strings.Split(line, "|")
		if len(f) != 3 || slices.ContainsFunc(f, func(s string) bool { return strings.TrimSpace(s) == "" }) {
			return nil, fmt.Errorf("%q is not WHERE | MESSAGE | REASON", line)
		}
		all = append(all, expectation{wildcard(strings.TrimSpace(f[0])), wildcard(strings.TrimSpace(f[1])), strings.TrimSpace(f[2])})
	}
	return all, nil
}

// A skip is a test that ran in no stage, or a stage that did not run.
type skip struct {
	test
	message string
	reason  string // why it is expected, if it is
}

var target = regexp.MustCompile(`\bmake (?:test STEPS=)?([a-z][a-z-]*)`)

// skipsOf lists the skips of a run. A test that one stage skips and another runs is none. A test whose message points to a target is
// expected to skip only if that target did not run.
func skipsOf(stages []*stage, expected []expectation) (skips []skip) {
	ran, stageRan, messages := map[test]bool{}, map[string]bool{}, map[test][]string{}
	for _, s := range stages {
		maps.Copy(ran, s.ran)
		stageRan[s.name] = s.lacks == ""
		if s.lacks != "" {
			messages[test{"stage", s.name}] = []string{s.lacks}
		}
		for t, said := range s.skipped {
			messages[t] = append(messages[t], said...)
		}
	}
	for _, t := range slices.SortedFunc(maps.Keys(messages), test.compare) {
		if _, ok := ran[t]; ok {
			continue
		}
		found := skip{test: t, message: messages[t][0]}
		for _, message := range messages[t] {
			if m := target.FindStringSubmatch(message); m != nil && stageRan[m[1]] {
				found.message = messages[t][len(messages[t])-1] // that target's own word, if it had one
				continue
			}
			i := slices.IndexFunc(expected, func(e expectation) bool {
				return e.where.MatchString(t.pkg+" "+t.name) && e.message.MatchString(message)
			})
			if i >= 0 {
				found.message, found.reason = message, expected[i].reason
				break
			}
		}
		skips = append(skips, found)
	}
	return skips
}
