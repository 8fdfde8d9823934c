package queue

import (
	"maps"
	"path"
	"time"
)

// A grant costs two journal entries and two round trips, so a mount asks for one only when more changes are likely.
const (
	rowLength    = 3           // changes in a row earn the directory above them all
	newRowLength = 2           // or a directory that the mount has just made
	rowPause     = time.Second // between two changes of a row, at most
	newFor       = 10 * time.Second
	refusedFor   = 5 * time.Second
	mostNoted    = 256 // new and refused directories
)

// earner decides which tree to ask for. It is told of the changes that could have been queued under a grant.
type earner struct {
	row     []string // the directories of the last changes
	last    time.Time
	made    map[string]*newDir
	refused map[string]time.Time
	// After each refusal, twice as many changes go by without a request. So refusals cost a row little, whatever its directories are.
	skip, skipped int
}

type newDir struct {
	made    time.Time
	changes int
}

// noteMade is called for a directory that the masters have made for the mount.
func (e *earner) noteMade(dir string, now time.Time) {
	if e.made == nil || len(e.made) >= mostNoted {
		e.made = map[string]*newDir{}
	}
	e.made[dir] = &newDir{made: now}
}

// noteChange is called for a change in a directory, and returns the tree to ask for; empty if there is none.
func (e *earner) noteChange(dir string, now time.Time) (tree string) {
	if now.Sub(e.last) > rowPause {
		e.row, e.skip = nil, 0
	}
	e.row, e.last = append(e.row[max(0, len(e.row)-rowLength+1):], dir), now
	var candidates []string
	if len(e.row) == rowLength {
		candidates = append(candidates, commonAncestor(e.row...))
	}
	var fresh []string
	for at := dir; at != "/"; at = path.Dir(at) {
		if d := e.made[at]; d != nil && now.Sub(d.made) < newFor {
			if d.changes++; d.changes >= newRowLength {
				fresh = append([]string{at}, fresh...)
			}
		}
	}
	if len(e.row) == rowLength {
		fresh = append(fresh, dir)
	}
	if e.skipped++; e.skipped <= e.skip {
		return ""
	}
	for _, tree := range append(candidates, fresh...) {
		if now.Sub(e.refused[tree]) > refusedFor {
			return tree
		}
	}
	return ""
}

// noteAnswer is called when the masters have answered.
func (e *earner) noteAnswer(tree string, granted bool, now time.Time) {
	if granted {
		e.row, e.skip = nil, 0
		delete(e.made, tree)
		return
	}
	if len(e.refused) >= mostNoted {
		maps.DeleteFunc(e.refused, func(_ string, at time.Time) bool { return now.Sub(at) > refusedFor })
	}
	if e.refused == nil {
		e.refused = map[string]time.Time{}
	}
	e.refused[tree], e.skip, e.skipped = now, min(2*e.skip+1, mostNoted), 0
}

// commonAncestor returns the deepest directory at or above all of some.
func commonAncestor(dirs ...string) string {
	common := dirs[0]
	for _, dir := range dirs[1:] {
		for !within(dir, common) {
			common = path.Dir(common)
		}
	}
	return common
}
