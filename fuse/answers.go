package fuse

import (
	"sync"
	"time"

	"goosefs/client"
)

// answer is what the tree said of a node. It is never changed.
type answer struct {
	info    client.Info
	asked   moment    // when it was asked for
	learned time.Time // when it came
}

// answers has the answers about nodes that were given or wanted lately. Those about directories are on their own: many files that are
// listed must not push out that of their directory.
type answers struct {
	mu          sync.Mutex
	files, dirs recentAnswers
}

func (a *answers) find(node uint64) *answer {
	a.mu.Lock()
	defer a.mu.Unlock()
	if one := a.dirs.find(node); one != nil {
		return one
	}
	return a.files.find(node)
}

// add remembers an answer, unless there is one to a later question. It gives the one that it replaces, if any.
func (a *answers) add(node uint64, one *answer) (old *answer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	to := &a.files
	if one.info.Dir {
		to = &a.dirs
	}
	if old = to.find(node); old != nil && old.asked > one.asked {
		return nil
	}
	to.add(node, one)
	return old
}

func (a *answers) drop(node uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.files.drop(node)
	a.dirs.drop(node)
}

// recentAnswers has answers by node: at least answersMin, and twice as many at most.
type recentAnswers struct{ recent, older map[uint64]*answer }

const answersMin = 5000

func (r *recentAnswers) find(node uint64) *answer {
	if one := r.recent[node]; one != nil {
		return one
	}
	one := r.older[node]
	if one != nil {
		r.add(node, one)
	}
	return one
}

func (r *recentAnswers) add(node uint64, one *answer) {
	if len(r.recent) >= answersMin || r.recent == nil {
		r.recent, r.older = make(map[uint64]*answer), r.recent
	}
	r.recent[node] = one
}

func (r *recentAnswers) drop(node uint64) {
	delete(r.recent, node)
	delete(r.older, node)
}
