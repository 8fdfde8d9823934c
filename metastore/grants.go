package metastore

import (
	"encoding/binary"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore/metapb"
)

// Grant gives a tree to the queue of one mount, which checks and applies changes in it before the store has them.
//
// Invariants:
//
//   - The trees of different queues do not overlap.
//   - No command changes a granted tree, except the holder's lists and those of its own commands that leave its directories as they are.
//   - No held record and no early upload concerns a granted tree, so a list under a grant never waits.
//
// A grant ends by a list of its holder, or by [RevokeGrants].
type Grant struct {
	Tree    string // a clean path
	Queue   uint64
	Session uint64 // of the mount
}

// MostGrants bounds the grants of all queues together.
const MostGrants = 1024

// GrantedError says that a command was not applied, and can be proposed again when some grants have ended.
type GrantedError struct{ Grants []Grant }

func (e *GrantedError) Error() string { return fmt.Sprintf("a mount is changing %s", e.Grants[0].Tree) }

func (e *GrantedError) Unwrap() error { return syscall.EBUSY }

// Reach says how much below a path a call reads or changes.
type Reach uint8

// The reaches.
const (
	ReachEntry   Reach = iota
	ReachListing       // and the attributes of its entries
	ReachTree
)

func (g Grant) within(p string, reach Reach) bool {
	return inside(p, g.Tree) || reach == ReachListing && path.Dir(g.Tree) == p || reach == ReachTree && inside(g.Tree, p)
}

// GrantsAround returns the grants whose holders may know more of a clean path than the store. It leaves out those of one queue.
func (c *core) GrantsAround(p string, reach Reach, except uint64) []Grant {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.grants.around(nil, p, reach, except)
}

// Grants returns all grants. The caller does not change them.
func (c *core) Grants() []Grant {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.grants.all()
}

// grantSet is never modified. It is nil if it is empty.
type grantSet struct{ grants []Grant }

func newGrantSet(grants []Grant) *grantSet {
	if len(grants) == 0 {
		return nil
	}
	return &grantSet{grants}
}

func grantsOf(records []*metapb.Grant) *grantSet {
	var grants []Grant
	for _, r := range records {
		grants = append(grants, Grant{r.Tree, r.Queue, r.Session})
	}
	return newGrantSet(grants)
}

func (s *grantSet) records() (records []*metapb.Grant) {
	for _, g := range s.all() {
		records = append(records, &metapb.Grant{Tree: g.Tree, Queue: g.Queue, Session: g.Session})
	}
	return records
}

func (s *grantSet) all() []Grant {
	if s == nil {
		return nil
	}
	return s.grants
}

func (s *grantSet) around(found []Grant, p string, reach Reach, except uint64) []Grant {
	for _, g := range s.all() {
		if g.Queue != except && g.within(p, reach) && !slices.Contains(found, g) {
			found = append(found, g)
		}
	}
	return found
}

func (s *grantSet) holds(queue uint64, dir string) bool {
	return slices.ContainsFunc(s.all(), func(g Grant) bool { return g.Queue == queue && inside(dir, g.Tree) })
}

func (s *grantSet) holdsAny(queue uint64) bool {
	return slices.ContainsFunc(s.all(), func(g Grant) bool { return g.Queue == queue })
}

// setGrants has a queue hold those of some trees that it can have, and no others.
func (t *tree) setGrants(queue, session uint64, trees []string) {
	before := t.s.state.grants
	after := slices.DeleteFunc(slices.Clone(before.all()), func(g Grant) bool { return g.Queue == queue && !slices.Contains(trees, g.Tree) })
	for _, tree := range trees {
		has := slices.ContainsFunc(after, func(g Grant) bool { return g.Tree == tree })
		if !has && len(after) < MostGrants && len(before.around(nil, tree, ReachTree, queue)) == 0 && t.grantable(tree) {
			after = append(after, Grant{tree, queue, session})
		}
	}
	t.s.state.grants = newGrantSet(after)
}

// grantable reports whether a path is a directory of one source, in which no change would have to wait.
func (t *tree) grantable(tree string) bool {
	if n := t.walk(tree).inode; n == nil || !n.Dir || len(t.s.mounts.below(tree)) > 0 {
		return false
	}
	var busy []string
	for _, seq := range t.log().held {
		busy = append(busy, t.heldPaths(t.log().records[seq])...)
	}
	for _, seq := range t.log().following {
		if u := t.log().records[seq]; u.follows() {
			busy = append(append(busy, ChildPath(t.s.mounts.byID(u.Mount).Path, u.Name)), t.pathsOfFile(PatchFile{Number: u.Early})...)
		}
	}
	return !slices.ContainsFunc(busy, func(p string) bool { return inside(p, tree) || inside(tree, p) })
}

// RevokeGrants takes a tree from a queue that has not released it. It counts as a list of the queue, so one that is under way fails.
type RevokeGrants struct {
	Header
	Holder uint64
	Tree   string
}

// Encode is the command as the log holds it.
func (c RevokeGrants) Encode() []byte { return encode(c) }

func (c RevokeGrants) name() string { return "revoke" }

func (c RevokeGrants) apply(t *tree) (*Result, error) {
	before := t.s.state.grants.all()
	after := slices.DeleteFunc(slices.Clone(before), func(g Grant) bool { return g.Queue == c.Holder && g.Tree == c.Tree })
	if len(after) == len(before) {
		return &Result{}, nil
	}
	record := t.queue(c.Holder)
	record.Number++
	t.put(queueKey(c.Holder), marshal(record))
	t.s.state.grants = newGrantSet(after)
	return &Result{Changed: 1}, nil
}

// grants checks that each has a queue, and that those of different queues do not overlap.
func (c *checker) grants(set *grantSet) {
	for _, g := range set.all() {
		if others := set.around(nil, g.Tree, ReachTree, g.Queue); len(others) > 0 || c.get(queueKey(g.Queue)) == nil {
			c.bad("the grant of %s has no queue, or overlaps with %v", g.Tree, others)
		}
	}
}

// grantsAgainst returns the grants that have to end before a command is applied.
func (t *tree) grantsAgainst(c command) (grants []Grant) {
	set := t.s.state.grants
	if set == nil {
		return nil
	}
	if list, is := c.(ApplyList); is {
		for _, change := range list.Changes {
			for _, e := range change.Expected {
				grants = set.around(grants, e.Path, ReachTree, list.Queue)
			}
		}
		return grants
	}
	paths, reach := t.reachOf(c)
	own := t.header.Queue
	if t.surprisesHolder(c) {
		own = 0
	}
	for _, p := range paths {
		grants = set.around(grants, path.Clean(p), reach, own)
	}
	return grants
}

// reachOf returns where a command changes what a holder relies on.
func (t *tree) reachOf(c command) ([]string, Reach) {
	paths, trees := changedPaths(c)
	paths = append(paths, t.pathsOfFile(c)...)
	switch c := c.(type) {
	case LoadEntries:
		return t.alteredBy(c), ReachTree
	case Link:
		paths = append(paths, t.pathsOfFile(PatchFile{Number: c.Number})...)
	case BeginUpload:
		if c.Early != 0 {
			paths = append(paths, t.pathsOfFile(PatchFile{Number: c.Early})...)
		}
	case SetACL:
		paths, trees = []string{c.Path}, c.Recursive
	case UpdateMount:
		paths, trees = []string{c.Path}, true
	case RemoveMount:
		paths, trees = []string{c.Path}, true
	}
	if trees {
		return paths, ReachTree
	}
	return paths, ReachEntry
}

// surprisesHolder reports whether a command ends a grant although its holder has asked for it. It would change the paths or the rules of
// directories in which changes are being queued, or make those wait.
func (t *tree) surprisesHolder(c command) bool {
	switch c := c.(type) {
	case Rename:
		src, err := t.existing(c.name(), c.Src)
		if err == nil && src.inode.Dir {
			return true
		}
	case SetAttribute:
		if f, err := t.existing(c.name(), c.Path); err == nil && f.inode.Dir && len(c.SetXattr)+len(c.RemoveXattr) > 0 {
			return true
		}
	case SetACL, BeginUpload:
		return true
	}
	return t.header.Wait
}

// alteredBy returns the paths at which a reading of the UFS contradicts what a holder may know. The first listing of a directory does not.
func (t *tree) alteredBy(c LoadEntries) (paths []string) {
	f, err := t.existing(c.name(), c.Dir)
	if err != nil {
		return nil
	}
	for _, g := range c.Gone {
		paths = append(paths, ChildPath(f.path, g.Name))
	}
	complete := f.inode.ChildrenLoaded || f.inode.Persistence != Persisted
	for _, e := range c.Entries {
		alters := complete
		if old := t.child(f.inode.ID, e.Name); old != nil {
			alters = !old.unpersisted() && (old.Dir != e.Dir || old.FollowedLink != e.FollowedLink || complete && !e.Dir && !e.is(old))
		}
		if alters {
			paths = append(paths, ChildPath(f.path, e.Name))
		}
	}
	return paths
}

// SetSessions says which mounts may have a lease, so that a new leader knows which to wait for.
type SetSessions struct {
	Header
	IDs []uint64
}

// Encode is the command as the log holds it.
func (c SetSessions) Encode() []byte { return encode(c) }

func (c SetSessions) name() string { return "sessions" }

func (c SetSessions) apply(t *tree) (*Result, error) {
	t.s.state.sessions = sessionSetOf(c.IDs)
	return &Result{}, nil
}

// Sessions are the ids of the last [SetSessions].
func (c *core) Sessions() []uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.sessions.ids()
}

// sessionSet is ids as a value that can be compared and shared.
type sessionSet string

func sessionSetOf(ids []uint64) sessionSet {
	var b []byte
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	return sessionSet(b)
}

func (s sessionSet) ids() (ids []uint64) {
	for b := []byte(s); len(b) > 0; b = b[8:] {
		ids = append(ids, binary.BigEndian.Uint64(b))
	}
	return ids
}

// SetLockLeases names the mounts whose file locks are intact. A new leader lets only those reclaim their locks.
type SetLockLeases struct {
	Header
	IDs []uint64
}

// Encode is the command as the log holds it.
func (c SetLockLeases) Encode() []byte { return encode(c) }

func (c SetLockLeases) name() string { return "lockleases" }

func (c SetLockLeases) apply(t *tree) (*Result, error) {
	t.s.state.lockLeases = sessionSetOf(c.IDs)
	return &Result{}, nil
}

// LockLeases returns the ids of the last [SetLockLeases], and reports whether the journal's format has that command.
func (c *core) LockLeases() (ids []uint64, supported bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.lockLeases.ids(), c.state.format >= lockLeasesFormat
}
