package master

import (
	"context"
	"path"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/nspath"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// nameLeaseFor is how long a client that fills a directory need not ask whether the next name is free. The answer to another client that
// adds a name waits for the end of that lease, so a file that was closed is seen everywhere.
const nameLeaseFor = 50 * time.Millisecond

// leaseNames gives a lease to a client that has just made a file at p, and asks for one; nil is none.
func (s *writesService) leaseNames(ctx context.Context, t *core.Term, p string, req *clusterpb.PublishRequest) *clusterpb.NameLease {
	client := wire.ClientOf(ctx)
	if client == "" || req.GetLeaseNamesMax() == 0 || p != path.Clean(req.GetPath()) {
		return nil
	}
	dir, err := s.core.Store.Resolve(path.Dir(p))
	if err != nil || dir.Inode == nil || !s.mayLeaseNames(ctx, dir) {
		return nil
	}
	small := dir.Inode.Children <= min(req.GetLeaseNamesMax(), wire.MaxLeasedNames)
	lease := &clusterpb.NameLease{Number: t.Claims().Lease(dir.Path, client, req.GetLease(), small), DurationMs: s.core.Options.NameLease.Milliseconds()}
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
	free.Inode, free.Path = nil, nspath.Child(dir.Path, "free")
	return s.core.Metadata.Fresh(free, s.core.MaxAgeFor(free.Path, nil)) &&
		s.core.Rights.Allow(ctx, &pb.ListStatusPRequest{Path: &dir.Path}) == nil
}

func (s *writesService) nameHashes(dir string) (hashes []uint32, err error) {
	r, err := s.core.Store.Resolve(dir)
	if err != nil || r.Inode == nil {
		return nil, r.Absent("list")
	}
	for after := ""; ; {
		page, err := s.core.Store.List(r.Inode.ID, after, core.ListPage)
		for _, n := range page {
			hashes, after = append(hashes, wire.NameHash(n.Name)), n.Name
		}
		if len(page) < core.ListPage {
			return hashes, err
		}
	}
}
