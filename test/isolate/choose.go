package isolate

import (
	"regexp"
	"strings"
)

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
