package master

import (
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"goosefs/roles/master/internal/claims"
)

// Under a name lease a mount makes files, and announces them only later. Another client must not take one of their names meanwhile: there
// would be two files, with two locks, and one would replace the other. So its change waits until the mount has announced them.

// anyDir stands for the directories in which the leader before has given leases. It is no path.
const anyDir = ""

// concerns says whether a change of another client than the holder may add a name to a directory, or move it.
func concerns(c *claims.Change, dir, holder string) bool {
	if dir == anyDir {
		return true
	}
	in := func(p string) bool { return path.Dir(p) == dir }
	return c.Client != holder && (slices.ContainsFunc(c.Names, in) || slices.ContainsFunc(c.Trees, func(p string) bool { return in(p) || within(dir, p) }))
}

// recall lists the directories that may have unannounced files in the way of a change, and says when their leases end. They get no lease
// until [nameLeases.changed].
func (l *nameLeases) recall(c *claims.Change, now time.Time) (dirs []string, end time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes[c] = true
	candidates := []string{anyDir}
	for _, p := range c.Names {
		candidates = append(candidates, path.Dir(p))
	}
	if len(c.Trees) > 0 {
		candidates = slices.Collect(maps.Keys(l.unannounced))
	}
	for _, dir := range candidates {
		one := l.unannounced[dir]
		if one == nil || now.Sub(one.until) > nameLeaseKept || !concerns(c, dir, one.client) {
			continue
		}
		dirs, one.broken = append(dirs, dir), one.broken || one.until.After(now)
		if one.until.After(end) {
			end = one.until
		}
	}
	return dirs, end
}

// announced notes that the leader knows all files of directories.
func (l *nameLeases) announced(dirs []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, dir := range dirs {
		delete(l.unannounced, dir)
	}
}

func (l *nameLeases) changed(c *claims.Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.changes, c)
}

// recallNames returns when no other client has unannounced files where a change adds names. done is called when the change is over.
func (t *term) recallNames(ctx context.Context, c claims.Change) (done func(), err error) {
	done = func() { t.names.changed(&c) }
	dirs, end := t.names.recall(&c, time.Now())
	if len(dirs) == 0 {
		return done, nil
	}
	if t.keeper.Table.Len() > 0 {
		pause(ctx, time.Until(end))
		asked := dirs
		if slices.Contains(dirs, anyDir) {
			asked = []string{"/"}
		}
		t.keeper.Table.DemandNewFiles(ctx, asked)
	}
	if err := ctx.Err(); err != nil {
		done()
		return nil, err
	}
	t.names.announced(dirs)
	return done, nil
}
