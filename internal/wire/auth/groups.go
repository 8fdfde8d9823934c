package auth

import (
	"sync"
	"time"

	"goosefs/internal/host"
)

// groupsKept bounds how many users' groups are remembered: names come from outside.
const groupsKept = 10_000

// Groups tells which groups users are in, and remembers it for a while. A nil *Groups knows none.
type Groups struct {
	lookup func(user string) ([]string, error)
	keep   time.Duration

	mu struct {
		sync.Mutex
		known map[string]membership
	}
}

type membership struct {
	groups []string
	until  time.Time
}

// NewGroups makes a Groups that asks lookup, and again when an answer is older than keep. lookup gives the user's own
// group first. Users that it fails for are in none.
func NewGroups(lookup func(user string) ([]string, error), keep time.Duration) *Groups {
	g := &Groups{lookup: lookup, keep: keep}
	g.mu.known = make(map[string]membership)
	return g
}

// Of are the groups of a user, his own first. The result is shared: it is not to be modified.
func (g *Groups) Of(user string) []string {
	if g == nil {
		return nil
	}
	now := time.Now()
	g.mu.Lock()
	m, ok := g.mu.known[user]
	g.mu.Unlock()
	if ok && now.Before(m.until) {
		return m.groups
	}
	groups, err := g.lookup(user)
	if err != nil {
		groups = nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.mu.known) >= groupsKept {
		clear(g.mu.known)
	}
	g.mu.known[user] = membership{groups, now.Add(g.keep)}
	return groups
}

// HostGroups asks this host which groups a user is in. Groups without a name are left out.
func HostGroups(name string) ([]string, error) { return host.GroupsOf(name) }

// HostGroupIDs are the numbers of those groups.
func HostGroupIDs(name string) (ids []string, err error) {
	groups, err := HostGroups(name)
	for _, group := range groups {
		if id, err := host.GroupID(group); err == nil {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// OwnGroup has every user be in one group, which has his name.
func OwnGroup(name string) ([]string, error) { return []string{name}, nil }
