package master

import (
	"context"
	"maps"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// A client that fills a directory gets a lease of its names, and need not ask whether the next one is free. A lease is short, and the
// answer to another client that adds a name waits for its end. So a file that was closed is seen everywhere. See also recall_names.go.

const (
	nameLeaseFor  = 50 * time.Millisecond
	nameLeaseKept = 10 * time.Second // after its end: it can be renewed or, if it was broken, the directory gets no other
)

// nameLeases are those that one leader gave.
type nameLeases struct {
	duration  time.Duration // of each
	inherited time.Time     // when those of the leader before are over

	mu          sync.Mutex
	dirs        map[string]*nameLease
	unannounced map[string]*nameLease   // by directory: its holder may have made files that the leader does not know
	changes     map[*claims.Change]bool // under way
	swept       time.Time
}

type nameLease struct {
	client string
	number uint64
	until  time.Time
	broken bool
}

func newNameLeases(now time.Time, duration time.Duration) *nameLeases {
	inherited := now.Add(duration)
	return &nameLeases{
		duration:  duration,
		inherited: inherited, dirs: map[string]*nameLease{}, unannounced: map[string]*nameLease{anyDir: {until: inherited}}, changes: map[*claims.Change]bool{},
	}
}

// grant renews the lease that a client has, or gives it a new one if mayBegin is set. It returns the number of the lease; 0 is none.
func (l *nameLeases) grant(dir, client string, has uint64, mayBegin bool, now time.Time) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) > nameLeaseKept {
		old := func(_ string, one *nameLease) bool { return now.Sub(one.until) > nameLeaseKept }
		maps.DeleteFunc(l.dirs, old)
		maps.DeleteFunc(l.unannounced, old)
		l.swept = now
	}
	for c := range l.changes {
		if concerns(c, dir, client) {
			return 0
		}
	}
	one := l.dirs[dir]
	switch {
	case one != nil && (one.broken || one.client != client), !mayBegin && (one == nil || one.number != has):
		return 0
	case one == nil:
		one = &nameLease{client: client, number: rand.Uint64() | 1}
		l.dirs[dir] = one
	}
	if until := now.Add(l.duration); until.After(one.until) {
		one.until = until
	}
	l.unannounced[dir] = one
	return one.number
}

// breakFor breaks the leases that know nothing of what a client added, and returns when the last of them ends.
func (l *nameLeases) breakFor(client string, a addedNames, now time.Time) (end time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.below != "" {
		for dir := range l.dirs {
			if strings.HasPrefix(dir+"/", strings.TrimSuffix(a.below, "/")+"/") {
				a.in = append(a.in, dir)
			}
		}
	}
	for _, dir := range a.in {
		switch one := l.dirs[dir]; {
		case one == nil || one.client == client:
		case one.until.After(now):
			one.broken = true
			if one.until.After(end) {
				end = one.until
			}
		case !one.broken:
			delete(l.dirs, dir)
		}
	}
	return end
}

// addedNames says where a command may have added names.
type addedNames struct {
	in    []string // directories
	below string   // a whole tree; empty: none
	found bool     // in an under file system: the caller does not know them either
}

// namesAddedBy takes a command and the paths that it changes.
func namesAddedBy(c command, paths []string) (a addedNames) {
	switch c := c.(type) {
	case metastore.SetAttribute, metastore.SetACL, metastore.CompleteFile, metastore.Delete, metastore.PatchFile:
		return a
	case metastore.LoadEntries:
		return addedNames{in: []string{c.Dir}, found: len(c.Entries) > 0}
	case metastore.PublishFile:
		if c.Replaces == 0 {
			a.in = []string{path.Dir(c.Path)}
		}
		return a
	case metastore.Rename:
		a.below = clean(c.Dst)
	case metastore.AddMount:
		a.below = clean(c.Path)
	}
	for _, p := range paths {
		a.in = append(a.in, path.Dir(p), p)
	}
	return a
}

// awaitNameLeases returns when no other client than the caller believes that the added names are free. t is the leadership in which
// they were proposed.
func (m *Master) awaitNameLeases(ctx context.Context, t *term, a addedNames) {
	if len(a.in) == 0 || m.store.Format() < metastore.FormatOf(metastore.PublishFile{}) { // leases come with publications
		return
	}
	if t == nil || t.ctx.Err() != nil {
		pause(ctx, m.options.NameLease)
		return
	}
	if _, err := m.leads(); err == nil && a.found {
		t.claims().Recall(claims.Change{Names: a.in})
	}
	now := time.Now()
	if wait := max(t.names.breakFor(wire.ClientOf(ctx), a, now).Sub(now), t.names.inherited.Sub(now)); wait > 0 {
		pause(ctx, wait)
	}
}

// leaseNames gives a lease to a client that has just made a file at p, and asks for one; nil is none.
func (s *writesService) leaseNames(ctx context.Context, t *term, p string, req *clusterpb.PublishRequest) *clusterpb.NameLease {
	client := wire.ClientOf(ctx)
	if client == "" || req.GetLeaseNamesMax() == 0 || p != clean(req.GetPath()) {
		return nil
	}
	dir, err := s.store.Resolve(path.Dir(p))
	if err != nil || dir.Inode == nil || !s.mayLeaseNames(ctx, dir) {
		return nil
	}
	small := dir.Inode.Children <= min(req.GetLeaseNamesMax(), wire.MaxLeasedNames)
	lease := &clusterpb.NameLease{Number: t.names.grant(dir.Path, client, req.GetLease(), small, time.Now()), DurationMs: t.names.duration.Milliseconds()}
	if lease.Number != 0 && lease.Number != req.GetLease() {
		lease.Names, err = s.nameHashes(dir.Path) // after the grant: a name that they lack breaks the lease
	}
	if err != nil || lease.Number == 0 {
		return nil
	}
	return lease
}

// mayLeaseNames says whether the namespace knows which names are free in a directory, and the caller may know that, too.
func (s *writesService) mayLeaseNames(ctx context.Context, dir metastore.Resolution) bool {
	free := dir
	free.Inode, free.Path = nil, child(dir.Path, "free")
	return s.metadata.needOf(free, s.maxAgeFor(free.Path, nil)) == upToDate &&
		s.checker.Allow(ctx, &pb.ListStatusPRequest{Path: &dir.Path}) == nil
}

func (s *writesService) nameHashes(dir string) (hashes []uint32, err error) {
	r, err := s.store.Resolve(dir)
	if err != nil || r.Inode == nil {
		return nil, r.Absent("list")
	}
	for after := ""; ; {
		page, err := s.store.List(r.Inode.ID, after, listPage)
		for _, n := range page {
			hashes, after = append(hashes, wire.NameHash(n.Name)), n.Name
		}
		if len(page) < listPage {
			return hashes, err
		}
	}
}
