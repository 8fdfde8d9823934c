package writeback

import (
	"context"
	"path"
	"slices"
	"sync"
	"syscall"

	"goosefs/metastore"
)

// Look is a reading of a store under way, at or below a directory. What it saw of a name may be older than a change that the log has
// finished since: a file that was just removed would come back. So it is told which names those are. Names whose records are not over
// need no such care: the metastore leaves them alone.
type Look struct {
	stores *stores
	looks  *looks
	sight  *sight
}

// Look begins a look at a directory, or at names in it. The caller resolves the directory afterwards, and calls End.
func (l *Log) Look(ctx context.Context, dir string) (*Look, error) {
	if err := l.AwaitPlace(ctx, dir); err != nil {
		return nil, err
	}
	if m := l.Store.MountAt(dir); m.ID != 0 && l.Store.LastRecord() > 0 {
		_ = l.use(m, func(store) error { return nil }) // so that the store knows the recent keys; if it fails, so does the reading
	}
	return &Look{stores: l.stores, looks: l.looks, sight: l.looks.add(dir)}, nil
}

// End ends the look.
func (k *Look) End() { k.looks.remove(k.sight) }

// Overtaken says whether any record at or below the directory has ended since the look began, or is about to.
func (k *Look) Overtaken() bool { return k.looks.overtaken(k.sight) }

// Tell calls tell, which brings what was seen into the namespace, but for the paths that have settled. Meanwhile no record ends that
// concerns another path of the look. ESTALE says that the look has to be repeated.
func (k *Look) Tell(ctx context.Context, tell func(settled func(path string) bool) error) error {
	end, err := k.looks.beginTell(ctx, k.sight)
	if err != nil {
		return err
	}
	defer end()
	return tell(func(p string) bool { return k.looks.settled(k.sight, p) })
}

// looks orders the commits that end records against the commits of looks ([Look.Tell]), where their paths overlap.
//
// The outcomes of a commit are in flight from announce to finish. The invariants are:
//
//  1. A look has the paths of all outcomes that were in flight at any time since it began, as settled. A tell omits those, so it is
//     right on either side of their commit, and need not wait for it.
//  2. A tell that began before an announcement may not omit its paths. So the commit waits for it, if the outcomes concern its look.
//  3. Whether an outcome spoils a look is known only after the commit. No tell of a look begins while one is in flight that may.
//
// A commit waits only for tells that have begun, and those wait for nothing here. So there is no cycle, and no commit starves.
type looks struct {
	mu       sync.Mutex
	sights   map[*sight]bool
	tells    map[chan struct{}]*sight // in progress, by what is closed at their end
	inFlight map[*flight]bool
}

// sight is the state of one look. looks.mu guards it.
type sight struct {
	dir     string
	settled map[string]bool // paths
	spoiled bool            // nothing that it saw can be trusted
}

// flight is the outcomes of one commit, as they were announced.
type flight struct {
	outcomes []outcome
	finished chan struct{}
}

// outcome is what a look must know of a record that ends.
type outcome struct {
	seq     uint64
	paths   []string
	moves   bool // what is below them is elsewhere now
	rereads bool // their directories are to be read again
}

// spoils reports whether a look at a directory has to be repeated.
func (o outcome) spoils(dir string) bool {
	return slices.ContainsFunc(o.paths, func(p string) bool {
		return (o.moves || o.rereads) && metastore.PathWithin(dir, p) || o.rereads && metastore.PathWithin(p, dir)
	})
}

// concerns reports whether it makes any difference to a look at a directory.
func (o outcome) concerns(dir string) bool {
	return o.spoils(dir) || slices.ContainsFunc(o.paths, func(p string) bool { return metastore.PathWithin(p, dir) })
}

func (s *sight) markSettled(outcomes []outcome) {
	for _, o := range outcomes {
		for _, p := range o.paths {
			if metastore.PathWithin(p, s.dir) {
				s.settled[p] = true
			}
		}
	}
}

func (s *sight) spoiledBy(outcomes []outcome) bool {
	return slices.ContainsFunc(outcomes, func(o outcome) bool { return o.spoils(s.dir) })
}

func newLooks() *looks {
	return &looks{sights: map[*sight]bool{}, tells: map[chan struct{}]*sight{}, inFlight: map[*flight]bool{}}
}

// add begins a look at a directory.
func (ls *looks) add(dir string) *sight {
	s := &sight{dir: dir, settled: map[string]bool{}}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for f := range ls.inFlight {
		s.markSettled(f.outcomes)
	}
	ls.sights[s] = true
	return s
}

func (ls *looks) remove(s *sight) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.sights, s)
}

func (ls *looks) overtaken(s *sight) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return s.spoiled || len(s.settled) > 0 || ls.spoilerLocked(s) != nil
}

// settled reports whether a path has settled, or a directory between it and that of the look.
func (ls *looks) settled(s *sight, p string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for ; len(p) > len(s.dir) && len(s.settled) > 0; p = path.Dir(p) {
		if s.settled[p] {
			return true
		}
	}
	return false
}

// spoilerLocked returns a flight that may spoil a look, or nil.
func (ls *looks) spoilerLocked(s *sight) *flight {
	for f := range ls.inFlight {
		if s.spoiledBy(f.outcomes) {
			return f
		}
	}
	return nil
}

// beginTell begins a tell, and returns what ends it. It fails with ESTALE if the look is spoiled.
func (ls *looks) beginTell(ctx context.Context, s *sight) (end func(), err error) {
	ls.mu.Lock()
	for f := ls.spoilerLocked(s); f != nil && !s.spoiled; f = ls.spoilerLocked(s) {
		ls.mu.Unlock()
		if err := awaitClosed(ctx, f.finished); err != nil {
			return nil, err
		}
		ls.mu.Lock()
	}
	defer ls.mu.Unlock()
	if s.spoiled {
		return nil, errorf(s.dir, syscall.ESTALE, "%s was changed in the under file system while it was read", s.dir)
	}
	ended := make(chan struct{})
	ls.tells[ended] = s
	return func() { ls.endTell(ended) }, nil
}

func (ls *looks) endTell(ended chan struct{}) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.tells, ended)
	close(ended)
}

// announce puts outcomes in flight, and returns when they may be committed. Unless it fails, the caller calls finish.
func (ls *looks) announce(ctx context.Context, outcomes []outcome) (*flight, error) {
	f, tells := ls.publish(outcomes)
	for _, ended := range tells {
		if err := awaitClosed(ctx, ended); err != nil {
			ls.finish(f, outcomes)
			return nil, err
		}
	}
	return f, nil
}

// publish tells the looks of a new flight, and returns the tells in progress that it concerns.
func (ls *looks) publish(outcomes []outcome) (f *flight, tells []chan struct{}) {
	f = &flight{outcomes: outcomes, finished: make(chan struct{})}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.inFlight[f] = true
	for s := range ls.sights {
		s.markSettled(outcomes)
	}
	for ended, s := range ls.tells {
		if slices.ContainsFunc(outcomes, func(o outcome) bool { return o.concerns(s.dir) }) {
			tells = append(tells, ended)
		}
	}
	return f, tells
}

// finish ends a flight with its actual outcomes, which spoil no more than the announced ones.
func (ls *looks) finish(f *flight, actual []outcome) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for s := range ls.sights {
		s.spoiled = s.spoiled || s.spoiledBy(actual)
	}
	delete(ls.inFlight, f)
	close(f.finished)
}

// awaitFinish returns when no outcome of a record is in flight. A look that begins then does not omit its paths.
func (ls *looks) awaitFinish(ctx context.Context, seq uint64) error {
	var finished []chan struct{}
	ls.mu.Lock()
	for f := range ls.inFlight {
		if slices.ContainsFunc(f.outcomes, func(o outcome) bool { return o.seq == seq }) {
			finished = append(finished, f.finished)
		}
	}
	ls.mu.Unlock()
	for _, c := range finished {
		if err := awaitClosed(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func awaitClosed(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
