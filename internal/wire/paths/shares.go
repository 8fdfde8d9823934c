package paths

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// SharesProperty is the name under which the terms of a share are among the properties of its path.
const SharesProperty = "cache.share"

const (
	most         = 64 // shares: workers compare them all for each new block
	mostPriority = 100
)

// Share is what the files below a path get of each cache directory.
type Share struct {
	Path     string
	Min      int // percent that other files cannot take from them
	Max      int // percent that they may take; 100: no limit
	Priority int // they take room from files with a lower one, and lose none to them
}

// Plain reports whether the share is what every path has without one.
func (s Share) Plain() bool { return s == Share{Path: s.Path, Max: 100} }

// Terms is the share without its path, as [ParseShareTerms] reads it.
func (s Share) Terms() string {
	return fmt.Sprintf("min=%d%% max=%d%% priority=%d", s.Min, s.Max, s.Priority)
}

// ParseShares reads shares that line ends or semicolons separate. Each is a path or a namespace, and then its terms:
//
//	/team/models min=20% max=50% priority=1
func ParseShares(text string) (list []Share, err error) {
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == ';' }) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		at, terms := split(line)
		if at == "" {
			return nil, fmt.Errorf("%q has no path; write such as /data min=20%% max=50%% priority=1", line)
		}
		s, err := ParseShareTerms(path.Clean("/"+at), terms)
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return list, nil
}

// split cuts a line before the words at its end that have a = and no slash. So a path may contain spaces, and names such as day=1.
func split(line string) (at, terms string) {
	for at = line; at != ""; {
		i := strings.LastIndexAny(at, " \t") + 1
		if !strings.Contains(at[i:], "=") || strings.Contains(at[i:], "/") {
			break
		}
		at = strings.TrimRight(at[:i], " \t")
	}
	return at, line[len(at):]
}

// ParseShareTerms reads the terms of a path's share. Those that are left out restrict nothing.
func ParseShareTerms(at, terms string) (Share, error) {
	s := Share{Path: at, Max: 100}
	for _, term := range strings.Fields(terms) {
		name, value, _ := strings.Cut(term, "=")
		digits, percent := strings.CutSuffix(value, "%")
		n, err := strconv.Atoi(digits)
		switch valid := err == nil && n >= 0; {
		case name == "min" && valid && percent && n <= 100:
			s.Min = n
		case name == "max" && valid && percent && n <= 100:
			s.Max = n
		case name == "priority" && valid && !percent && n <= mostPriority:
			s.Priority = n
		default:
			return s, fmt.Errorf("the share of %s has %q; write min= or max= with 0%% to 100%%, or priority= with 0 to %d", at, term, mostPriority)
		}
	}
	if s.Min > s.Max {
		return s, fmt.Errorf("the share of %s has min=%d%% above max=%d%%", at, s.Min, s.Max)
	}
	return s, nil
}

// MergeShares returns the shares by path. Of several for one path the last counts.
func MergeShares(list ...Share) (merged []Share) {
	for _, s := range slices.Backward(list) {
		if !slices.ContainsFunc(merged, func(m Share) bool { return m.Path == s.Path }) {
			merged = append(merged, s)
		}
	}
	slices.SortFunc(merged, func(a, b Share) int { return strings.Compare(a.Path, b.Path) })
	return merged
}

// CheckShares returns why merged shares cannot all hold.
func CheckShares(list []Share) error {
	guaranteed := 0
	for _, s := range list {
		guaranteed += s.Min
	}
	switch {
	case len(list) > most:
		return fmt.Errorf("there would be %d shares of the cache, and at most %d are allowed", len(list), most)
	case guaranteed > 100:
		return fmt.Errorf("the shares would guarantee %d%% of the cache; lower a min", guaranteed)
	}
	return nil
}

// ShareOf is the longest of the paths that a file is at or below, or "".
func ShareOf(paths []string, file string) (longest string) {
	for _, p := range paths {
		rest, below := strings.CutPrefix(file, p)
		if below && (rest == "" || rest[0] == '/' || p == "/") && len(p) > len(longest) {
			longest = p
		}
	}
	return longest
}

// Demand adds up the files of a load by their shares. Workers take what exceeds a share, and evict it only moments later, so a load
// cannot tell by what is cached at its end.
type Demand struct {
	shares []Share
	paths  []string
	bytes  map[string]int64 // by the path of a share
}

// NewDemand returns an empty demand on some shares, or nil if none of them has a limit. The methods of nil do nothing.
func NewDemand(list []Share) *Demand {
	d, limited := &Demand{shares: list, bytes: map[string]int64{}}, false
	for _, s := range list {
		d.paths, limited = append(d.paths, s.Path), limited || s.Max < 100
	}
	if !limited {
		return nil
	}
	return d
}

// Add counts a file.
func (d *Demand) Add(file string, bytes int64) {
	if d != nil {
		d.bytes[ShareOf(d.paths, file)] += bytes
	}
}

// Check returns an error if the files exceed a share of a cache of so many bytes.
func (d *Demand) Check(capacity int64) error {
	if d == nil {
		return nil
	}
	for _, s := range d.shares {
		if most := capacity * int64(s.Max) / 100; s.Max < 100 && d.bytes[s.Path] > most {
			return fmt.Errorf("the share of %s is max=%d%% of the cache, or %d bytes, and its files have %d: load less, or raise it by goosefs ns cacheRestrict",
				s.Path, s.Max, most, d.bytes[s.Path])
		}
	}
	return nil
}
