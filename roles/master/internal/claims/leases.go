package claims

import (
	"context"
	"maps"
	"math/rand/v2"
	"path"
	"time"

	"goosefs/roles/master/internal/nspath"
)

// leaseKept is how long a lease is remembered after its end. Meanwhile it can be renewed or, if it was broken, its directory gets no other.
const leaseKept = 10 * time.Second

// lease is a claim of depth one: on the names of one directory. It comes with the answer to a create, and is so short that the leader
// waits for its end instead of a release. So it is not saved, and a new leader waits that long for all directories.
//
// The files that were made under a lease may outlast it unannounced. Another client must not take one of their names: there would be two
// files, with two locks, and one would replace the other. So its change waits until the holder has announced them.
type lease struct {
	Claim
	number      uint64
	until       time.Time
	broken      bool // another client has added a name before its end
	outdated    bool // or after that
	unannounced bool
}

func (l *lease) contains(p string) bool { return path.Dir(p) == l.Path }

// Lease renews the lease of a directory that a client has, or gives it a new one if mayBegin is set. It returns the number of the lease;
// 0 is none.
func (t *Table) Lease(dir, client string, has uint64, mayBegin bool) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.swept) > leaseKept {
		maps.DeleteFunc(t.leases, func(_ string, l *lease) bool { return now.Sub(l.until) > leaseKept })
		t.swept = now
	}
	l := t.leases[dir]
	if l == nil || l.outdated {
		l, has = &lease{Claim: Claim{Client: client, Path: dir}, number: rand.Uint64() | 1}, 0
	}
	if l.broken || l.Client != client || !mayBegin && l.number != has {
		return 0
	}
	for change := range t.changes {
		if !change.Announces && change.conflicts(l.Claim, l.contains) {
			return 0
		}
	}
	l.until, l.unannounced, t.leases[dir] = now.Add(t.options.Lease), true, l
	return l.number
}

// recallLeases returns when no other client has unannounced files where a registered change adds names.
func (t *Table) recallLeases(ctx context.Context, change *Change) error {
	t.mu.Lock()
	recalled, now := t.unannouncedLocked(change), time.Now()
	var dirs []string
	var end time.Time
	for _, l := range recalled {
		dirs, l.broken = append(dirs, l.Path), l.broken || l.until.After(now)
		if l.until.After(end) {
			end = l.until
		}
	}
	t.mu.Unlock()
	if len(recalled) == 0 {
		return nil
	}
	t.options.Announce(ctx, dirs, end)
	if err := ctx.Err(); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range recalled {
		l.unannounced = false
	}
	return nil
}

// unannouncedLocked returns the leases whose files may be in the way of a change.
func (t *Table) unannouncedLocked(change *Change) (found []*lease) {
	recent := func(l *lease) bool { return l != nil && l.unannounced && time.Since(l.until) <= leaseKept }
	check := func(l *lease) {
		if recent(l) && change.conflicts(l.Claim, l.contains) {
			found = append(found, l)
		}
	}
	if recent(&t.inherited) {
		found = append(found, &t.inherited)
	}
	for _, p := range change.Names {
		check(t.leases[path.Dir(p)])
	}
	if len(change.Trees) > 0 {
		for _, l := range t.leases {
			check(l)
		}
	}
	return found
}

// Added says where an applied command may have added names.
type Added struct {
	In    []string // directories
	Below string   // a whole tree; empty: none
	Found bool     // in a source, so the command could not wait for admission
}

// Break ends the claims that do not know of the names that a client has added. It returns when the last lease ends that lacks them.
func (t *Table) Break(client string, a Added) (end time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a.Found {
		t.recallLocked(Change{Names: a.In})
	}
	if a.Below != "" {
		for dir := range t.leases {
			if nspath.Within(dir, a.Below) {
				a.In = append(a.In, dir)
			}
		}
	}
	now, end := time.Now(), t.inherited.until
	for _, dir := range a.In {
		switch l := t.leases[dir]; {
		case l == nil || l.Client == client:
		case l.until.After(now):
			l.broken = true
			if l.until.After(end) {
				end = l.until
			}
		case !l.broken:
			l.outdated = true
		}
	}
	return end
}
