package conf

import (
	"slices"
	"strings"
)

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
