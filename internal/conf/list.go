package conf

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// SplitList returns the items of a comma-separated list. It drops empty ones: charts write lists with a leading comma.
func SplitList(text string) []string {
	var items []string
	for _, item := range strings.Split(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// SplitWords is SplitList for items that have neither blanks nor semicolons in them, which may separate them, too.
func SplitWords(text string) []string {
	separates := func(r rune) bool { return strings.ContainsRune(",;，；", r) || unicode.IsSpace(r) }
	return slices.Collect(strings.FieldsFuncSeq(text, separates))
}

var (
	nextPath = regexp.MustCompile(`[\s;，；:]+/([^/])`)
	nextSize = regexp.MustCompile(`[\s;，；]+([0-9])`)
)

// SplitPaths is SplitList for absolute paths. Semicolons, colons and blanks separate, too, where a slash follows: a name
// may have a blank in it.
func SplitPaths(text string) []string {
	return SplitList(nextPath.ReplaceAllString(strings.TrimRight(text, ";； \t"), ",/$1"))
}

// SplitSizes is SplitList for sizes. Semicolons and blanks separate, too, where a digit follows: 1 GB is one size.
func SplitSizes(text string) []string {
	return SplitList(nextSize.ReplaceAllString(strings.TrimRight(text, ";； \t"), ",$1"))
}

// split returns the items of a value of this type.
func (t Type) split(text string) []string {
	switch t {
	case Paths:
		return SplitPaths(text)
	case Sizes:
		return SplitSizes(text)
	case Addresses, Hosts:
		return SplitWords(text)
	}
	return SplitList(text)
}
