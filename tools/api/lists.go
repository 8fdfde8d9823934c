package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// A list is patterns of the findings that are accepted. In its file * stands for any text, and # begins a comment line.
type list []*regexp.Regexp

// readAccepted reads patterns of whole changes, one a line.
func readAccepted(path string) (list, error) {
	return readList(path, func(line string) (string, error) { return line, nil })
}

// readAdded reads lines of the form "PACKAGE: NAME | REASON".
func readAdded(path string) (list, error) {
	return readList(path, func(line string) (string, error) {
		pattern, reason, _ := strings.Cut(line, "|")
		if strings.TrimSpace(reason) == "" {
			return "", fmt.Errorf("%s: %q has no reason: write PACKAGE: NAME | REASON", path, line)
		}
		return strings.TrimSpace(pattern), nil
	})
}

func readList(path string, patternOf func(line string) (string, error)) (l list, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		pattern, err := patternOf(line)
		if err != nil {
			return nil, err
		}
		l = append(l, regexp.MustCompile("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$"))
	}
	return l, nil
}

// unmatched returns the findings that the list does not accept.
func (l list) unmatched(findings []string) []string {
	return slices.DeleteFunc(findings, func(finding string) bool {
		return slices.ContainsFunc(l, func(p *regexp.Regexp) bool { return p.MatchString(finding) })
	})
}
