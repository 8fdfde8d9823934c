package master

import (
	"context"
	"path"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// nameLeaseFor is how long a client that fills a directory need not ask whether the next name is free. The answer to another client that
// adds a name waits for the end of that lease, so a file that was closed is seen everywhere.
const nameLeaseFor = 50 * time.Millisecond

// namesAddedBy takes a command and the paths that it changes.
func namesAddedBy(c command, paths []string) (a claims.Added) {
	switch c := c.(type) {
	case metastore.SetAttribute, metastore.SetACL, metastore.CompleteFile, metastore.Delete, metastore.PatchFile:
		return a
	case metastore.LoadEntries:
		return claims.Added{In: []string{c.Dir}, Found: len(c.Entries) > 0}
	case metastore.PublishFile:
		if c.Replaces == 0 {
			a.In = []string{path.Dir(c.Path)}
		}
		return a
	case metastore.Rename:
		a.Below = clean(c.Dst)
	case metastore.AddMount:
		a.Below = clean(c.Path)
	}
	for _, p := range paths {
		a.In = append(a.In, path.Dir(p), p)
	}
	return a
}

// awaitNameLeases returns when no other client than the caller believes that the added names are free. t is the leadership in which
// they were proposed.
func (m *Master) awaitNameLeases(ctx context.Context, t *term, a claims.Added) {
	if len(a.In) == 0 || m.store.Format() < metastore.FormatOf(metastore.PublishFile{}) { // leases come with publications
		return
	}
	if t == nil || t.ctx.Err() != nil {
		pause(ctx, m.options.NameLease)
		return
	}
	end := t.began.Add(m.options.NameLease) // of the previous leader's leases
	if ready, _ := m.leads(); ready == t {
		end = t.claims().Break(wire.ClientOf(ctx), a)
	}
	if wait := time.Until(end); wait > 0 {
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
	lease := &clusterpb.NameLease{Number: t.claims().Lease(dir.Path, client, req.GetLease(), small), DurationMs: s.options.NameLease.Milliseconds()}
	if lease.Number != 0 && lease.Number != req.GetLease() {
		lease.Names, err = s.nameHashes(dir.Path) // after the grant: a name that they lack breaks the lease
	}
	if err != nil || lease.Number == 0 {
		return nil
	}
	return lease
}

// mayLeaseNames reports whether the namespace knows which names are free in a directory, and the caller may know that, too.
func (s *writesService) mayLeaseNames(ctx context.Context, dir metastore.Resolution) bool {
	free := dir
	free.Inode, free.Path = nil, child(dir.Path, "free")
	return s.metadata.Fresh(free, s.maxAgeFor(free.Path, nil)) &&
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
