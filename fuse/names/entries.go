package names

import "sync"

// Entries has the entries that were given or wanted lately, by node. They are what is known of files without a name, of those in partial
// directories, and of those that the mount has changed itself. Directories are on their own, so that a long listing does not push them out.
// An entry in it is never changed.
type Entries struct {
	mu          sync.Mutex
	files, dirs generations
}

// Find returns the entry of a node, or nil.
func (e *Entries) Find(node uint64) *Entry {
	e.mu.Lock()
	defer e.mu.Unlock()
	if one := e.dirs.find(node); one != nil {
		return one
	}
	return e.files.find(node)
}

// Add keeps an entry, unless there is one from a later question. It returns the one that it replaces, or nil.
func (e *Entries) Add(node uint64, one *Entry) (old *Entry) {
	e.mu.Lock()
	defer e.mu.Unlock()
	to := &e.files
	if one.Info.Dir {
		to = &e.dirs
	}
	old = to.find(node)
	if old != nil && old.Asked > one.Asked {
		return nil
	}
	to.add(node, one)
	return old
}

// Drop forgets a node.
func (e *Entries) Drop(node uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.files.drop(node)
	e.dirs.drop(node)
}

// generations holds the last generationSize entries that were used, and at most as many more.
type generations struct{ recent, older map[uint64]*Entry }

const generationSize = 5000

func (g *generations) find(node uint64) *Entry {
	if one := g.recent[node]; one != nil {
		return one
	}
	one := g.older[node]
	if one != nil {
		g.add(node, one)
	}
	return one
}

func (g *generations) add(node uint64, one *Entry) {
	if len(g.recent) >= generationSize || g.recent == nil {
		g.recent, g.older = map[uint64]*Entry{}, g.recent
	}
	g.recent[node] = one
}

func (g *generations) drop(node uint64) {
	delete(g.recent, node)
	delete(g.older, node)
}
