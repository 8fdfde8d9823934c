package queue

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

type verb string

const (
	mkdir   verb = "mkdir"
	put     verb = "put"     // an exclusive create, a write and a close
	rewrite verb = "rewrite" // of a file that exists. It is never queued
	chmod   verb = "chmod"
	rename  verb = "rename"  // to a free name
	replace verb = "replace" // a rename to any name
	remove  verb = "remove"
)

// change is what a program does.
type change struct {
	verb    verb
	at, to  string
	mode    uint32
	serial  int // tells apart all that changes make
	content string
}

func (c change) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s #%d %s %s", c.verb, c.serial, c.at, c.to))
}

func (c change) paths() []string {
	if c.to != "" {
		return []string{c.at, c.to}
	}
	return []string{c.at}
}

// entry is a file or a directory. Contents differ in their lengths, so a lookup tells them apart.
type entry struct {
	serial  int // of the change that has made it
	dir     bool
	mode    uint32
	content string
}

const absent = "absent"

func describe(dir bool, mode uint32, length int) string {
	if dir {
		return fmt.Sprintf("directory %o", mode)
	}
	return fmt.Sprintf("file %o of %d bytes", mode, length)
}

func describeInfo(info client.Info) string { return describe(info.Dir, info.Mode, int(info.Length)) }

// tree is the model of a directory and all below it, by path. It is not modified once it is shared.
type tree map[string]entry

func within(p, dir string) bool {
	_, is := wire.RelativePath(p, dir)
	return is
}

func (t tree) has(at string) bool {
	_, is := t[at]
	return is
}

func (t tree) describe(at string) string {
	if e, is := t[at]; is {
		return describe(e.dir, e.mode, len(e.content))
	}
	return absent
}

// view is what programs see of some paths.
type view map[string]string

func (t tree) view(shows func(at string) bool) view {
	v := view{}
	for at := range t {
		if shows(at) {
			v[at] = t.describe(at)
		}
	}
	return v
}

func (t tree) all() view { return t.view(func(string) bool { return true }) }

// differences lists the paths at which a view is not the wanted one.
func (v view) differences(want view) (lines []string) {
	both := maps.Clone(v)
	maps.Copy(both, want)
	for _, at := range slices.Sorted(maps.Keys(both)) {
		if v[at] != want[at] {
			lines = append(lines, fmt.Sprintf("%s is %q, want %q", at, v[at], want[at]))
		}
	}
	return lines
}

func (t tree) empty(dir string) bool {
	return len(t.view(func(at string) bool { return path.Dir(at) == dir })) == 0
}

func (t tree) free(at string) bool { return !t.has(at) && t[path.Dir(at)].dir }

func (t tree) isFile(at string) bool { return t.has(at) && !t[at].dir }

func (t tree) allows(c change) bool {
	switch c.verb {
	case mkdir, put:
		return t.free(c.at)
	case rewrite:
		return t.isFile(c.at)
	case remove:
		return t.has(c.at) && t.empty(c.at)
	case rename, replace:
		return t.has(c.at) && !within(c.to, c.at) && (t.free(c.to) || c.verb == replace && t.isFile(c.at) && t.isFile(c.to))
	}
	return t.has(c.at)
}

// after returns the tree with a change that it allows.
func (t tree) after(c change) tree {
	next, e := maps.Clone(t), t[c.at]
	switch c.verb {
	case mkdir, put:
		next[c.at] = entry{c.serial, c.verb == mkdir, c.mode, c.content}
	case rewrite:
		e.content = c.content
		next[c.at] = e
	case chmod:
		e.mode = c.mode
		next[c.at] = e
	case remove:
		delete(next, c.at)
	case rename, replace:
		for at, e := range t {
			if within(at, c.at) {
				delete(next, at)
				next[c.to+at[len(c.at):]] = e
			}
		}
	}
	return next
}

// during returns the tree as others may see it in the middle of a change.
func (t tree) during(c change) tree {
	if c.verb != put {
		return t
	}
	c.content = ""
	return t.after(c)
}

// conflicts reports whether somebody has come between a change and the tree in which it was made. Bytes count where they would be lost.
func (t tree) conflicts(c change, seen tree) bool {
	for _, at := range c.paths() {
		lost := c.verb == remove || at == c.to
		if t[path.Dir(at)].serial != seen[path.Dir(at)].serial || t[at].serial != seen[at].serial || lost && t[at].content != seen[at].content {
			return true
		}
	}
	return !t.allows(c)
}

// invent returns a change that the tree allows below its root. There are few names, so the order of changes matters.
func (t tree) invent(random *rand.Rand, root string, fresh func(verb, string) change, accepts func(change) bool) change {
	paths := slices.Sorted(maps.Keys(t))
	old := func() string { return paths[random.IntN(len(paths))] }
	name := func() string { return old() + "/" + string(rune('a'+random.IntN(5))) }
	for {
		verbs := []verb{mkdir, mkdir, put, put, put, put, rewrite, chmod, rename, replace, replace, remove, remove}
		c := fresh(verbs[random.IntN(len(verbs))], old())
		switch c.verb {
		case mkdir, put:
			c.at = name()
		case chmod:
			c.mode = 0o700 | random.Uint32N(0o100)
		case rename:
			c.to = name()
		case replace:
			c.to = old()
		}
		if c.at != root && t.allows(c) && accepts(c) {
			return c
		}
	}
}
