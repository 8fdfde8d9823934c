package writeback

import (
	"context"
	"path"
	"syscall"

	"goosefs/roles/master/internal/nspath"
)

// Look is a reading of a store under way, at or below a directory. What it saw of a name may be older than a change that the log has
// finished since: a file that was just removed would come back. So it is told which names those are. Names whose records are not over
// need no such care: the metastore leaves them alone.
type Look struct {
	l   *Log
	dir string
	// Log.mu guards these. They change only while the whole gate is held.
	settled map[string]bool // paths
	spoiled bool            // nothing that it saw can be trusted
}

// outcome is what a look must know of a record that has ended.
type outcome struct {
	paths   []string
	moves   bool // what is below them is elsewhere now
	rereads bool // their directories are to be read again
}

// Look begins a look at a directory, or at names in it. The caller resolves the directory afterwards, and calls End.
func (l *Log) Look(ctx context.Context, dir string) (*Look, error) {
	k := &Look{l: l, dir: dir, settled: map[string]bool{}}
	if err := l.AwaitPlace(ctx, dir); err != nil {
		return nil, err
	}
	if m := l.Store.MountAt(dir); m.ID != 0 && l.Store.LastRecord() > 0 {
		_ = l.use(m, func(store) error { return nil }) // so that the store knows the recent keys; if it fails, so does the reading
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.looks[k] = true
	return k, nil
}

// End ends the look.
func (k *Look) End() {
	k.l.mu.Lock()
	defer k.l.mu.Unlock()
	delete(k.l.mu.looks, k)
}

// Overtaken says whether any record at or below the directory has ended since the look began.
func (k *Look) Overtaken() bool {
	k.l.mu.Lock()
	defer k.l.mu.Unlock()
	return k.spoiled || len(k.settled) > 0
}

// Tell calls tell, which brings what was seen into the namespace, but for the paths that have settled. No record ends meanwhile.
// ESTALE says that the look has to be repeated.
func (k *Look) Tell(ctx context.Context, tell func(settled func(path string) bool) error) error {
	if err := k.l.gate.Acquire(ctx, 1); err != nil {
		return err
	}
	defer k.l.gate.Release(1)
	if k.spoiled {
		return errorf(k.dir, syscall.ESTALE, "%s was changed in the under file system while it was read", k.dir)
	}
	return tell(func(p string) bool {
		for ; len(p) > len(k.dir) && len(k.settled) > 0; p = path.Dir(p) {
			if k.settled[p] {
				return true
			}
		}
		return false
	})
}

// tellLooks is called with the whole gate held.
func (l *Log) tellLooks(ended ...outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k := range l.mu.looks {
		for _, o := range ended {
			for _, p := range o.paths {
				if nspath.Within(p, k.dir) {
					k.settled[p] = true
				}
				if (o.moves || o.rereads) && nspath.Within(k.dir, p) || o.rereads && nspath.Within(p, k.dir) {
					k.spoiled = true
				}
			}
		}
	}
}
