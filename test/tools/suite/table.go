package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// allStages stands for every stage in a row of the table.
const allStages = "all"

// codeSuffix makes the path of a page that of its headings and code blocks. They are an input of their own, for tests that run the page's
// commands and do not read its prose.
const codeSuffix = "#code"

// A table says which stages depend on a path. Its text has two kinds of lines:
//
//	PATTERN... : STAGE...    a row. In a pattern * stands for any text, also with slashes
//	$NAME = STAGE...         a name for several stages, which later lines can use
//
// The first row that matches a path decides. Every stage depends on a path that no row matches.
type table []row

type row struct {
	patterns []*regexp.Regexp
	stages   []string
}

func parseTable(text string) (t table, err error) {
	groups := map[string][]string{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		at := slices.IndexFunc(words, func(word string) bool { return word == ":" || word == "=" })
		if at < 1 || at == len(words)-1 || words[at] == "=" && (at > 1 || words[0][0] != '$') {
			return nil, fmt.Errorf("%q is neither PATTERN... : STAGE... nor $NAME = STAGE", strings.TrimSpace(line))
		}
		var r row
		for _, word := range words[at+1:] {
			switch {
			case word[0] != '$':
				r.stages = append(r.stages, word)
			case groups[word] == nil:
				return nil, fmt.Errorf("%s is used before it is defined", word)
			default:
				r.stages = append(r.stages, groups[word]...)
			}
		}
		if words[at] == "=" {
			groups[words[0]] = r.stages
			continue
		}
		for _, word := range words[:at] {
			r.patterns = append(r.patterns, wildcard(word))
		}
		t = append(t, r)
	}
	return t, nil
}

// wildcard compiles a pattern of a whole text, in which * stands for any text.
func wildcard(pattern string) *regexp.Regexp {
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$")
}

// rowOf returns the row that decides about a path. An unknown path gets one that is not in the table.
func (t table) rowOf(path string) row {
	for _, r := range t {
		if slices.ContainsFunc(r.patterns, func(p *regexp.Regexp) bool { return p.MatchString(path) }) {
			return r
		}
	}
	return row{stages: []string{allStages}}
}

// names reports whether a row names the stage. Otherwise its inputs are not known, and it always runs.
func (t table) names(stage string) bool {
	return slices.ContainsFunc(t, func(r row) bool { return slices.Contains(r.stages, stage) })
}

// runsCodeOf reports whether a stage depends on the code of a page.
func (t table) runsCodeOf(path, stage string) bool {
	if !strings.HasSuffix(path, ".md") {
		return false
	}
	r := t.rowOf(path + codeSuffix)
	return r.known() && r.affects(stage)
}

func (r row) known() bool { return r.patterns != nil }

func (r row) affects(stage string) bool {
	return slices.Contains(r.stages, stage) || slices.Contains(r.stages, allStages)
}
