// Package claims lets one client be the only one that adds names in a tree or a directory, for as long as it fills that.
//
// Such a client knows which names are free, and can announce a new file to the masters when it is closed. A change by any other client
// recalls the claim and waits, before it is applied, until the holder has announced all its files.
//
// The claim of a tree also makes exclusive creates safe. Its holder releases it, or loses it after a silence of [Lifetime]. It is saved, so
// the next leader makes others wait too. The claim of one directory is a short lease: see leases.go.
//
// # Decisions
//
//   - How does a mount know that a name is free? It asks the leader, unless it holds a lease on the directory's names: a short claim of
//     depth one (leases.go, draft/create.go).
//   - How does O_EXCL hold across hosts? The leader decides, unless a mount has claimed the new tree. Then that mount decides, and other
//     clients wait until it has reported its files (claims.go, draft/claim.go).
package claims

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/roles/master/internal/nspath"
)

const (
	// Lifetime is how long a claim outlives the last call of its holder, and the leader that gave it.
	Lifetime = 10 * time.Second
	// UsableFor is how long after it sent a call that succeeded the holder may make files. The rest of Lifetime is for announcing them.
	UsableFor = 2 * time.Second

	holdFor = 500 * time.Millisecond // the longest wait of Hold
	most    = 64                     // claims at a time
)

// Claim is of one client on one tree.
type Claim struct {
	ID     string // chosen by the client, and never used again
	Client string
	Path   string // clean
}

func (c Claim) contains(p string) bool { return nspath.Within(p, c.Path) }

// Options are what a Table needs of its master.
type Options struct {
	// Save replaces the saved claims of trees, durably.
	Save func([]Claim) error
	// Lease is the duration of the claim of a directory.
	Lease time.Duration
	// Announce returns when the mounts have announced the files that they make at or below some directories up to a moment.
	Announce func(ctx context.Context, dirs []string, upTo time.Time)
}

// Table has the claims of one leadership.
type Table struct {
	options Options
	saving  sync.Mutex // held before mu, so that what is saved last is the newest

	mu      sync.Mutex
	held    map[string]*held // by id
	changes map[*Change]bool // admitted or waiting

	leases    map[string]*lease // by directory
	inherited lease             // stands for all that the previous leader has given
	swept     time.Time
}

type held struct {
	Claim
	expiry   *time.Timer
	recall   func()
	recalled chan struct{}
	ended    chan struct{}
}

// New makes the table of a leadership that began at a time. earlier is what was saved last.
func New(earlier []Claim, began time.Time, o Options) *Table {
	t := &Table{
		options: o, held: map[string]*held{}, changes: map[*Change]bool{}, leases: map[string]*lease{},
		inherited: lease{Claim: Claim{Path: "/"}, until: began.Add(o.Lease), unannounced: true},
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range earlier {
		t.addLocked(c, Lifetime-time.Since(began)).recall()
	}
	return t
}

func (t *Table) addLocked(c Claim, lifetime time.Duration) *held {
	h := &held{Claim: c, recalled: make(chan struct{}), ended: make(chan struct{})}
	h.recall = sync.OnceFunc(func() { close(h.recalled) })
	h.expiry = time.AfterFunc(lifetime, func() { t.Release(c.ID) })
	t.held[c.ID] = h
	return h
}

// Take gives a claim, unless another claim or a change that is under way concerns its tree.
func (t *Table) Take(c Claim) (taken bool, err error) {
	if !t.add(c) {
		return false, nil
	}
	if err := t.saveAll(); err != nil {
		t.Release(c.ID)
		return false, err
	}
	return true, nil
}

func (t *Table) add(c Claim) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.held {
		if h.ID == c.ID || nspath.Within(h.Path, c.Path) || nspath.Within(c.Path, h.Path) {
			return false
		}
	}
	for change := range t.changes {
		if change.conflicts(c, c.contains) {
			return false
		}
	}
	if len(t.held) >= most {
		return false
	}
	t.addLocked(c, Lifetime)
	return true
}

// Hold renews a claim, and waits a short while for its recall. It reports whether the holder may go on.
func (t *Table) Hold(ctx context.Context, id string) bool {
	h := t.renew(id)
	if h == nil {
		return false
	}
	select {
	case <-time.After(holdFor):
		return true
	case <-h.recalled:
	case <-ctx.Done():
	}
	return false
}

func (t *Table) renew(id string) *held {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.held[id]
	if h == nil {
		return nil
	}
	select {
	case <-h.recalled:
		return nil
	default:
	}
	if !h.expiry.Stop() {
		return nil
	}
	h.expiry.Reset(Lifetime)
	return h
}

// Release ends a claim, if there is one with this id.
func (t *Table) Release(id string) {
	t.mu.Lock()
	h := t.held[id]
	delete(t.held, id)
	t.mu.Unlock()
	if h == nil {
		return
	}
	h.expiry.Stop()
	h.recall()
	close(h.ended)
	_ = t.saveAll() // or the next leader has others wait for it
}

func (t *Table) saveAll() error {
	t.saving.Lock()
	defer t.saving.Unlock()
	t.mu.Lock()
	var all []Claim
	for _, id := range slices.Sorted(maps.Keys(t.held)) {
		all = append(all, t.held[id].Claim)
	}
	t.mu.Unlock()
	return t.options.Save(all)
}
