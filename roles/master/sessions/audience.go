package sessions

import (
	"hash/crc32"
	"maps"
	"path"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// audience finds the mounts that a change concerns.
//
// Subscriptions are by path, but a mount keeps what it has cached below a directory when that is moved. So during a move a change at the
// new path also goes to the subscribers of the old one, and afterwards they are subscribed to the new tree.
//
// A mount learns that a name is a directory only from the answer, and subscribes to that directory afterwards. The times in the answer may
// be out of date by then. So the table numbers the changes of names, and tells a mount whether it has missed one since a number.
type audience struct {
	subscriptions wire.SubscriptionIndex[*session]
	moves         []*move // under way

	nameChanges uint64
	lastChange  [1 << 12]uint64 // by the hash of a subscription that covers it. A collision only makes a mount ask again
}

type move struct{ from, to string }

// maxAliases bounds the paths that moves give to one path. Beyond it, all mounts are concerned.
const maxAliases = 64

// aliases returns a path, and the paths by which mounts may still know it or a part of its tree.
func (a *audience) aliases(p string) []string {
	all := []string{p}
	for i := 0; i < len(all); i++ {
		for _, m := range a.moves {
			rest, below := wire.RelativePath(all[i], m.to)
			if !below {
				if _, above := wire.RelativePath(m.to, all[i]); !above {
					continue
				}
				rest = ""
			}
			if alias := path.Join(m.from, rest); !slices.Contains(all, alias) {
				all = append(all, alias)
			}
		}
		if len(all) > maxAliases {
			return []string{"/"}
		}
	}
	return all
}

// concernedLocked returns the sessions that may have cached something at or below the paths, or that have one of the files open.
func (t *Table) concernedLocked(paths []string, files []int64) map[*session]bool {
	found := maps.Clone(t.absent)
	for _, p := range paths {
		for _, alias := range t.aliases(p) {
			t.subscriptions.Affected(alias, found)
		}
	}
	for _, number := range files {
		maps.Copy(found, t.open[number])
	}
	return found
}

// changeTimes records that a directory has new times because of its entries, and finds the sessions that have them from a listing.
func (a *audience) changeTimes(dir string, found map[*session]bool) {
	a.nameChanges++
	for _, alias := range a.aliases(dir) {
		listing := wire.Subscription{Dir: path.Dir(alias), Scope: wire.ScopeListing}
		a.subscriptions.Covering(listing, found)
		*a.lastChangeOf(listing) = a.nameChanges
		*a.lastChangeOf(wire.Subscription{Dir: alias, Scope: wire.ScopeEntries}) = a.nameChanges
	}
}

func (a *audience) lastChangeOf(sub wire.Subscription) *uint64 {
	hash := crc32.ChecksumIEEE([]byte(sub.Dir)) + uint32(sub.Scope)
	return &a.lastChange[hash%uint32(len(a.lastChange))]
}

// subscribe adds the subscriptions of a report. It reports whether they have missed a change since the number in the report.
func (a *audience) subscribe(s *session, r *clusterpb.SessionReport) (missed bool) {
	for _, m := range r.GetSubscribe() {
		sub := wire.Subscription{Dir: path.Clean("/" + string(m.GetDirectory())), Scope: wire.ScopeTree} // also for an unknown scope
		if scope := m.GetScope(); scope == clusterpb.Subscription_ENTRIES || scope == clusterpb.Subscription_LISTING {
			sub.Scope = wire.SubscriptionScope(scope)
		}
		a.subscriptions.Add(s, sub)
		missed = missed || r.Since != nil && *a.lastChangeOf(sub) > r.GetSince()
	}
	return missed
}

// Move is called before a rename is proposed, and done after it has been pushed, whatever its outcome. The paths are clean.
func (t *Table) Move(from, to string) (done func()) {
	m := &move{from, to}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.moves = append(t.moves, m)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.moves = slices.DeleteFunc(t.moves, func(other *move) bool { return other == m })
		followers := map[*session]bool{}
		for _, alias := range t.aliases(from) {
			t.subscriptions.Inside(alias, followers)
		}
		for s := range followers {
			t.subscriptions.Add(s, wire.Subscription{Dir: to, Scope: wire.ScopeTree})
		}
	}
}

// onlySessionLocked returns the session of a client; nil if it has none, or several.
func (t *Table) onlySessionLocked(client string) *session {
	if own := t.clients[client]; client != "" && len(own) == 1 {
		for s := range own {
			return s
		}
	}
	return nil
}

// Concerns reports whether a mount may have cached something at or below a path.
func (t *Table) Concerns(p string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.concernedLocked([]string{p}, nil)) > 0
}
