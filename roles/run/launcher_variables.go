package run

import (
	"fmt"
	"strconv"
	"strings"
)

// variables reads an environment, and keeps the first error.
type variables struct {
	getenv func(string) string
	err    error
}

// find returns the first of the variables that is set, or else the first name.
func (v *variables) find(names ...string) (name, value string) {
	for _, name := range names {
		if value := strings.TrimSpace(v.getenv(name)); value != "" {
			return name, value
		}
	}
	return names[0], ""
}

// text returns the value of the first of the variables that is set.
func (v *variables) text(names ...string) string {
	_, value := v.find(names...)
	return value
}

// has reports whether all of the variables are set.
func (v *variables) has(names ...string) bool {
	for _, name := range names {
		if v.text(name) == "" {
			return false
		}
	}
	return true
}

func (v *variables) number(name string, least, unset int) int {
	text := v.text(name)
	n, err := strconv.Atoi(text)
	if err == nil && n >= least {
		return n
	}
	if text != "" {
		v.fail(name, fmt.Errorf("want a number of at least %d", least))
	}
	return unset
}

func (v *variables) fail(name string, err error) {
	if v.err == nil && err != nil {
		v.err = fmt.Errorf("%s=%q: %w", name, v.getenv(name), err)
	}
}
