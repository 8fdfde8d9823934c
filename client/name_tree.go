package client

import (
	"path"
	"strings"
)

// nameTree has the names that may exist in a directory, and below it. Its paths are relative, and "" is the directory itself.
type nameTree struct {
	whole bool // there are no other names
	names map[string]*nameTree
}

// below is a clean path relative to a directory, if it is that or in it.
func below(at, dir string) (rel string, ok bool) {
	if at == dir {
		return "", true
	}
	return strings.CutPrefix(at, strings.TrimSuffix(dir, "/")+"/")
}

func partsOf(rel string) []string {
	return strings.FieldsFunc(rel, func(r rune) bool { return r == '/' })
}

// add notes that a path may exist, and gives what is known below it.
func (t *nameTree) add(rel string) *nameTree {
	for _, name := range partsOf(rel) {
		if t.names[name] == nil {
			setKey(&t.names, strings.Clone(name), &nameTree{})
		}
		t = t.names[name]
	}
	return t
}

// list notes all names that a directory had, besides those that were added.
func (t *nameTree) list(names []string) {
	for _, name := range names {
		t.add(name)
	}
	t.whole = true
}

// lacks says whether it is known that nothing is at a path in a directory that exists.
func (t *nameTree) lacks(rel string) bool {
	dir, name := path.Split(rel)
	for _, part := range partsOf(dir) {
		if t = t.names[part]; t == nil {
			return false
		}
	}
	return name != "" && t.whole && t.names[name] == nil
}

func (t *nameTree) note(rel string, is outcome) {
	switch dir, name := path.Split(rel); {
	case is == mayExist:
		t.add(rel)
	case is == noLonger && name != "":
		delete(t.add(dir).names, name)
	default:
		*t.add(rel) = nameTree{whole: is == emptyDir}
	}
}

// setKey sets a key of a map, which it makes if that is nil.
func setKey[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}
