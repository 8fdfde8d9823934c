package writeback

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"goosefs/ufs"
)

// tree is a namespace or a store, by names without a leading slash.
type tree map[string]content

func within(name, dir string) bool {
	return dir == "" || name == dir || len(name) > len(dir) && name[len(dir)] == '/' && name[:len(dir)] == dir
}

// names are those at and below dir that have such content, in order.
func (t tree) names(dir string, such func(content) bool) (names []string) {
	for name, c := range t {
		if within(name, dir) && such(c) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func anything(content) bool { return true }

func isDir(c content) bool { return c == directory }

func (t tree) hasChildren(dir string) bool { return len(t.names(dir, anything)) > 1 }

func (t tree) remove(dir string) {
	maps.DeleteFunc(t, func(name string, _ content) bool { return within(name, dir) })
}

// differences describes where two trees differ, at and below dir.
func (t tree) differences(other tree, dir string) string {
	var lines []string
	both := maps.Clone(t)
	maps.Copy(both, other)
	for _, name := range both.names(dir, anything) {
		if t[name] != other[name] {
			lines = append(lines, fmt.Sprintf("%s: %v against %v", name, t[name], other[name]))
		}
	}
	return strings.Join(lines, "; ")
}

type verb string

const (
	write     verb = "write"
	create    verb = "create" // write, where nothing is
	mkdir     verb = "mkdir"
	rename    verb = "rename"
	replace   verb = "replace"
	remove    verb = "remove"
	removeAll verb = "remove -r"
)

// change is a call that changes the namespace.
type change struct {
	verb    verb
	from    string // of a rename
	name    string
	content content // of a write
}

func (c change) String() string {
	switch {
	case c.from != "":
		return fmt.Sprint(c.verb, " ", c.from, " to ", c.name)
	case c.content != absent:
		return fmt.Sprint(c.verb, " ", c.name, " ", c.content)
	}
	return fmt.Sprint(c.verb, " ", c.name)
}

// allows says whether a file system carries the change out.
func (t tree) allows(c change) bool {
	there := t[c.name]
	if t[ufs.Parent(c.name)] != directory {
		return false
	}
	switch c.verb {
	case write:
		return there != directory && !there.isLink()
	case create, mkdir:
		return there == absent
	case remove:
		return there != absent && !t.hasChildren(c.name)
	case removeAll:
		return there != absent
	}
	if t[c.from] == absent || within(c.name, c.from) {
		return false
	}
	return there == absent || c.verb == replace && there.isFile() == t[c.from].isFile() && !t.hasChildren(c.name)
}

// after is the tree after a change.
func (t tree) after(c change) tree {
	next := maps.Clone(t)
	next.remove(c.name)
	switch c.verb {
	case write, create:
		next[c.name] = c.content
	case mkdir:
		next[c.name] = directory
	case rename, replace:
		next.remove(c.from)
		for _, name := range t.names(c.from, anything) {
			next[c.name+name[len(c.from):]] = t[name]
		}
	}
	return next
}
