package writeback

import "context"

// Look is a reading of a store under way, at or below a directory. What it saw of a name may be older than a change that the log has
// finished since: a file that was just removed would come back. So it is told which names those are. Names whose records are not over
// need no such care: the metastore leaves them alone.
type Look struct {
	l     *Log
	sight *sight
}

// Look begins a look at a directory, or at names in it. The caller resolves the directory afterwards, and calls End.
func (l *Log) Look(ctx context.Context, dir string) (*Look, error) {
	if err := l.AwaitPlace(ctx, dir); err != nil {
		return nil, err
	}
	if m := l.Store.MountAt(dir); m.ID != 0 && l.Store.LastRecord() > 0 {
		_ = l.use(m, func(store) error { return nil }) // so that the store knows the recent keys; if it fails, so does the reading
	}
	return &Look{l: l, sight: l.looks.add(dir)}, nil
}

// End ends the look.
func (k *Look) End() { k.l.looks.remove(k.sight) }

// Overtaken says whether any record at or below the directory has ended since the look began, or is about to.
func (k *Look) Overtaken() bool { return k.l.looks.overtaken(k.sight) }

// Tell calls tell, which brings what was seen into the namespace, but for the paths that have settled. Meanwhile no record ends that
// concerns another path of the look. ESTALE says that the look has to be repeated.
func (k *Look) Tell(ctx context.Context, tell func(settled func(path string) bool) error) error {
	end, err := k.l.looks.beginTell(ctx, k.sight)
	if err != nil {
		return err
	}
	defer end()
	return tell(func(p string) bool { return k.l.looks.settled(k.sight, p) })
}
