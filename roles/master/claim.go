package master

import (
	"context"
	"path"
	"slices"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/nspath"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// admitMove is admit for a rename.
func admitMove(ctx context.Context, co *core.Core, src, dst string) (done func(), err error) {
	return co.Admit(ctx, claims.Change{Trees: []string{path.Clean(src), path.Clean(dst)}})
}

// admitPublished is admit for a file that is published at a path.
func admitPublished(ctx context.Context, co *core.Core, req *clusterpb.PublishRequest, p string) (done func(), err error) {
	if req.GetOver() == clusterpb.PublishRequest_THIS_FILE {
		return func() {}, nil
	}
	return co.Admit(ctx, claims.Change{Claim: req.GetClaim(), Names: []string{p}, Announces: req.GetDirectory() != 0})
}

// Claim makes the caller the only client that adds names in a tree, and tells it the names that are there.
func (s *writesService) Claim(ctx context.Context, req *clusterpb.ClaimRequest) (*clusterpb.ClaimState, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	c := claims.Claim{ID: req.GetId(), Client: wire.ClientOf(ctx), Path: path.Clean(req.GetPath())}
	if c.ID == "" || c.Client == "" || c.Path == "/" || len(c.ID+c.Client+c.Path) > core.ClaimedPathMax || s.core.Store.Format() < core.ClaimsFormat {
		return &clusterpb.ClaimState{}, nil
	}
	if taken, err := t.Claims().Take(c); !taken {
		return &clusterpb.ClaimState{}, err
	}
	state := &clusterpb.ClaimState{UsableMs: claims.UsableFor.Milliseconds()}
	if s.heldAround(c.Path) || !s.listClaimed(ctx, c.Path, state, new(core.ClaimedNamesMax)) || len(state.Directories) == 0 || t.Ctx.Err() != nil {
		t.Claims().Release(c.ID)
		return &clusterpb.ClaimState{}, nil
	}
	return state, nil
}

// heldAround says whether a change in or above a tree waits for its store. Its caller may be gone, and its names still come.
func (s *writesService) heldAround(dir string) bool {
	return slices.ContainsFunc(s.core.Store.HeldRecords(), func(r *metastore.Record) bool {
		return slices.ContainsFunc(s.core.Store.PathsOf(r), func(p string) bool { return nspath.Below(p, dir) || nspath.Below(dir, p) })
	})
}

// listClaimed adds a directory, and those below it, if the namespace knows all their names. It is false if there are more names than left.
func (s *writesService) listClaimed(ctx context.Context, dir string, to *clusterpb.ClaimState, left *int) bool {
	r, err := s.core.Store.Resolve(dir)
	if err != nil || r.Inode == nil || !r.Inode.Dir || !s.mayLeaseNames(ctx, r) {
		return true
	}
	entries, err := s.core.Store.List(r.Inode.ID, "", *left+1)
	if *left -= len(entries); err != nil || *left < 0 {
		return false
	}
	listed := &clusterpb.ClaimedDirectory{Path: dir}
	to.Directories = append(to.Directories, listed)
	for _, n := range entries {
		listed.Names = append(listed.Names, n.Name)
		if n.Dir && !s.listClaimed(ctx, path.Join(dir, n.Name), to, left) {
			return false
		}
	}
	return true
}

// HoldClaim renews a claim. It answers at once when the claim is recalled.
func (s *writesService) HoldClaim(ctx context.Context, req *clusterpb.ClaimID) (*clusterpb.ClaimState, error) {
	t, err := s.core.Leads()
	if err == nil {
		err = s.core.Confirm(ctx) // a master that leads no more must not renew it
	}
	if err != nil {
		return nil, err
	}
	if !t.Claims().Hold(ctx, req.GetId()) {
		return &clusterpb.ClaimState{}, nil
	}
	return &clusterpb.ClaimState{UsableMs: claims.UsableFor.Milliseconds()}, nil
}

// ReleaseClaim ends a claim.
func (s *writesService) ReleaseClaim(ctx context.Context, req *clusterpb.ClaimID) (*clusterpb.ClaimState, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	t.Claims().Release(req.GetId())
	return &clusterpb.ClaimState{}, s.core.Confirm(ctx) // or the leader has yet to hear of it
}
