package conf

import (
	"slices"
	"strconv"
	"strings"
)

// Type says how the text of a value is read.
type Type uint8

const (
	String    Type = iota // any text
	Bool                  // true or false
	Int                   // a whole number, possibly negative
	Port                  // 0 to 65535; 0 lets the kernel choose
	Size                  // bytes, see ParseSize
	Duration              // see ParseDuration
	Ratio                 // above 0, at most 1, see ParseRatio
	Enum                  // one of Property.Values, in any case
	List                  // texts separated by commas; empty items are dropped
	Paths                 // a List of absolute paths
	Sizes                 // a List of Size
	Addresses             // a List of host:port
	Hosts                 // a List of name=address
	Octal                 // permission bits
)

// String names the type as docs/reference/properties.md does.
func (t Type) String() string {
	switch t {
	case String:
		return "text"
	case Bool:
		return "true or false"
	case Int:
		return "number"
	case Port:
		return "port"
	case Size:
		return "size"
	case Duration:
		return "duration"
	case Ratio:
		return "ratio"
	case Enum:
		return "choice"
	case List:
		return "list"
	case Paths:
		return "list of folders"
	case Sizes:
		return "list of sizes"
	case Addresses:
		return "list of host:port"
	case Hosts:
		return "list of name=address"
	case Octal:
		return "octal"
	}
	return "?"
}

// Sign says which numbers an Int, a Size or a Duration may be.
type Sign uint8

const (
	Positive Sign = iota // above 0
	ZeroToo              // 0 or above
	AnySign              // any
)

// Scope says which processes look at a property. Its values are not bits: a property of several roles has All.
type Scope uint8

const (
	All    Scope = iota // every process
	Master              // goosefs master
	Worker              // goosefs worker
	Client              // the shell, the mount and the proxy
)

// String names the scope as docs/reference/properties.md does.
func (s Scope) String() string {
	switch s {
	case Master:
		return "master"
	case Worker:
		return "worker"
	case Client:
		return "client"
	}
	return "all"
}

// A Property is one row of the table.
type Property struct {
	Name    string   // a Template has one {placeholder} in it
	Aliases []string // other names that mean the same: older ones, and misspellings of GooseFS itself
	Env     string   // environment variable that stands for this property, if any
	Type    Type
	Sign    Sign
	Default string // may contain references; "" is: no default, or the meaning says
	Values  []string
	Scope   Scope
	Meaning string

	// Secret values are shown as ****** everywhere.
	Secret bool

	// Protects marks a security setting, in which a slip is an error: see check.go.
	Protects bool

	// Live says that a running process takes over a change when it reads its configuration again.
	Live bool

	// Template rows stand for many properties. {x} stands for a number, in the
	// default too; any other placeholder stands for any text.
	Template bool

	// filler is what took the place of a placeholder for any text, in a row
	// that find made from a template.
	filler string

	// Ignored is why we accept this GooseFS property without honouring it, or
	// "" when we honour it. Ignored values are not validated.
	Ignored string
}

// Table lists every property: those that we honour, then those of GooseFS that
// we accept and ignore. The caller owns the result.
func Table() []Property {
	var t []Property
	for _, g := range groups() {
		t = append(t, g.rows...)
	}
	return t
}

// group is a part of the table under one heading.
type group struct {
	title string
	rows  []Property
}

func groups() []group {
	return []group{
		{"All processes", commonProperties()},
		{"Masters", masterProperties()},
		{"Workers", workerProperties()},
		{"Clients", userProperties()},
		{"The mount", fuseProperties()},
		{"The S3 proxy", proxyProperties()},
		{"Security", protecting(securityProperties())},
		{"Limits", limitProperties()},
		{"Under file systems", ufsProperties()},
		{"Accepted without effect", ignoredProperties()},
	}
}

// Find returns the row for a full name, an alias or a name that fits a
// template. The row's Name and Default are those of the full name.
func Find(name string) (Property, bool) {
	return newSchema(Table()).find(name)
}

// schema is the table, indexed.
type schema struct {
	byName    map[string]Property // names and aliases of rows that are no templates
	templates []Property
	names     []string // all canonical names of byName, in table order
}

func newSchema(table []Property) *schema {
	s := &schema{byName: make(map[string]Property, len(table))}
	for _, p := range table {
		if p.Template {
			s.templates = append(s.templates, p)
			continue
		}
		s.names = append(s.names, p.Name)
		s.byName[p.Name] = p
		for _, a := range p.Aliases {
			s.byName[a] = p
		}
	}
	return s
}

// find prefers a row of exactly this name to a template. A property of Alluxio is found as GooseFS's.
func (s *schema) find(name string) (Property, bool) {
	name = gooseName(name)
	if p, ok := s.byName[name]; ok {
		return p, true
	}
	for _, t := range s.templates {
		pattern := t.Name
		if filler, ok := matchTemplate(pattern, name); ok {
			t.Name = name
			if strings.Contains(pattern, "{x}") {
				t.Default = strings.ReplaceAll(t.Default, "{x}", filler)
			} else {
				t.filler = filler
			}
			return t, true
		}
	}
	return Property{}, false
}

// cutPlaceholder cuts a template at its {placeholder}.
func cutPlaceholder(pattern string) (before, after string, ok bool) {
	before, rest, ok := strings.Cut(pattern, "{")
	_, after, _ = strings.Cut(rest, "}")
	return before, after, ok
}

// matchTemplate returns the text at the place of the pattern's placeholder.
func matchTemplate(pattern, name string) (filler string, ok bool) {
	before, after, _ := cutPlaceholder(pattern)
	if len(name) <= len(before)+len(after) || !strings.HasPrefix(name, before) || !strings.HasSuffix(name, after) {
		return "", false
	}
	filler = name[len(before) : len(name)-len(after)]
	return filler, !strings.Contains(pattern, "{x}") || strings.Trim(filler, "0123456789") == ""
}

func fillTemplate(pattern, filler string) string {
	before, after, _ := cutPlaceholder(pattern)
	return before + filler + after
}

// GooseFS has most of its properties from Alluxio, with another first word. Users bring files that have the old one.
const alluxioFamily = "alluxio."

// gooseName is the name that a property of Alluxio has in GooseFS, and any other name as it is.
func gooseName(name string) string {
	if rest, ok := strings.CutPrefix(name, alluxioFamily); ok {
		return "goosefs." + rest
	}
	return name
}

// foreign says whether a property is one of Alluxio that nothing here stands for.
func (s *schema) foreign(name string) bool {
	_, known := s.find(name)
	return !known && strings.HasPrefix(name, alluxioFamily)
}

// IsForeign says whether a property is one of Alluxio that has no effect here.
func IsForeign(name string) bool { return newSchema(Table()).foreign(name) }

// ForeignWarning names properties of Alluxio that have no effect.
func ForeignWarning(names []string) string {
	return "properties of Alluxio without a counterpart in GooseFS, which have no effect: " + strings.Join(names, ", ")
}

// FullNames puts properties under their names in the table, and returns apart, sorted, those of Alluxio that have none.
// Of several names of one property the last in the alphabet counts, so GooseFS's goes before Alluxio's.
func FullNames(properties map[string]string) (full map[string]string, foreign []string) {
	if properties == nil {
		return nil, nil
	}
	s := newSchema(Table())
	full = make(map[string]string, len(properties))
	for _, name := range sortedKeys(properties) {
		switch p, known := s.find(name); {
		case known:
			full[p.Name] = properties[name]
		case s.foreign(name):
			foreign = append(foreign, name)
		default:
			full[name] = properties[name]
		}
	}
	return full, slices.Clip(foreign)
}

// Nearest returns the candidate that a mistyped name most likely means, "" when
// none is near: at most a third of the name and one letter more, four in all, may
// differ. Case makes no difference. Of equally near ones it is the first.
func Nearest(name string, candidates []string) string {
	best, limit := "", 1+min(4, 1+len(name)/3)
	for _, candidate := range candidates {
		d := editDistance(strings.ToLower(name), strings.ToLower(candidate), limit)
		if d < limit && d < max(len(name), len(candidate)) {
			best, limit = candidate, d
		}
	}
	return best
}

// nearest returns the full name that a mistyped one most likely means, "" when
// none is near.
func (s *schema) nearest(name string) string {
	if full := s.completion(name); full != "" {
		return full
	}
	// A template is a candidate with the number that the name has in it.
	digits := strings.IndexAny(name, "0123456789")
	if digits < 0 {
		return Nearest(name, s.names)
	}
	number := name[digits:]
	if end := strings.IndexFunc(number, func(r rune) bool { return r < '0' || r > '9' }); end >= 0 {
		number = number[:end]
	}
	candidates := slices.Clone(s.names)
	for _, t := range s.templates {
		if strings.Contains(t.Name, "{x}") {
			candidates = append(candidates, fillTemplate(t.Name, number))
		}
	}
	return Nearest(name, candidates)
}

// completion returns the only property of a tier that has all words of a name, in any order: the full form of
// level0.watermark.high or level0.quota. It returns "" if there is none, or several.
func (s *schema) completion(name string) (full string) {
	level, _ := levelOf(name)
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == '.' || r == '_' || r == '-' })
	for _, t := range s.templates {
		candidate := fillTemplate(t.Name, strconv.Itoa(level))
		lacks := func(word string) bool { return !slices.Contains(strings.Split(candidate, "."), word) }
		if t.Ignored != "" || !strings.HasPrefix(t.Name, tierLevel) || len(words) < 2 || slices.ContainsFunc(words, lacks) {
			continue
		}
		if full != "" {
			return ""
		}
		full = candidate
	}
	return full
}

// editDistance counts the insertions, deletions, changes and swaps of neighbours
// that lead from a to b. It may return limit early when the result is not below it.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	before, above := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range above {
		above[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row := make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			change := above[j-1]
			if a[i-1] != b[j-1] {
				change++
			}
			row[j] = min(change, above[j]+1, row[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, above = above, row
	}
	return above[len(b)]
}
