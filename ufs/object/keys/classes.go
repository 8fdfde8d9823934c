package keys

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Classes reads the value of an option as Hadoop's list of provider classes, and gives the sources that they stand for, in order. known
// has the classes without their packages and without the ending CredentialsProvider, which has several spellings.
func Classes[S any](option, list string, known map[string][]S) (sources []S, err error) {
	for _, class := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r <= ' ' }) {
		short, _, _ := strings.Cut(class[strings.LastIndexByte(class, '.')+1:], "Credential")
		short = strings.TrimSuffix(short, "AWS")
		found, ok := known[short]
		if !ok {
			return nil, fmt.Errorf("option %s: the class %s is not supported; leave it out, or name one of %s",
				option, class, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
		sources = append(sources, found...)
	}
	return sources, nil
}

// Accepts is [Classes] for a table of options, which only wants to know whether a list can be followed.
func Accepts[S any](option string, known map[string][]S) func(list string) error {
	return func(list string) error {
		_, err := Classes(option, list, known)
		return err
	}
}
