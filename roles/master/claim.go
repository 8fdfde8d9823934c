package master

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

const (
	// claimsXattr is the extended attribute of / that holds the claims, for the next leader.
	claimsXattr = "goosefs.claims"
	// claimsFormat is the journal format from which on every master obeys claims.
	claimsFormat = metastore.LogFormat

	claimedNamesMax = 4096 // of a tree, when it is claimed
	claimedPathMax  = 256  // bytes of path, id and client together: all claims fit into the attribute
)

// claimsOf makes the table of a leadership, when its master can answer for the namespace.
func (m *Master) claimsOf(t *term) *claims.Table {
	var earlier []claims.Claim
	if root, _, err := m.store.Get(metastore.RootID); err == nil && root.Xattr[claimsXattr] != nil {
		if err := json.Unmarshal(root.Xattr[claimsXattr], &earlier); err != nil {
			m.log.Error("cannot read the claims of the leader before", "err", err)
		}
	}
	save := func(all []claims.Claim) error {
		if t.ctx.Err() != nil {
			return wire.NotLeader(m.leaderAddress())
		}
		set := metastore.SetAttribute{Header: m.head(nil), Path: "/", FromSource: true, RemoveXattr: []string{claimsXattr}}
		if len(all) > 0 {
			value, _ := json.Marshal(all) // strings only
			set.SetXattr, set.RemoveXattr = map[string][]byte{claimsXattr: value}, nil
		}
		_, err := m.propose(t.ctx, set)
		return err
	}
	announce := func(ctx context.Context, dirs []string, upTo time.Time) {
		if t.keeper.Table.Len() > 0 {
			pause(ctx, time.Until(upTo))
			t.keeper.Table.DemandNewFiles(ctx, dirs)
		}
	}
	return claims.New(earlier, t.began, claims.Options{Save: save, Lease: m.options.NameLease, Announce: announce})
}

// admit returns when no other client believes that it alone adds the names of a change. It comes before all locks of paths. done is
// called when the change is over.
func (m *Master) admit(ctx context.Context, change claims.Change) (done func(), err error) {
	t, err := m.leads()
	if err != nil {
		return nil, err
	}
	change.Client = wire.ClientOf(ctx)
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	done, err = t.claims().Admit(waiting, change)
	if err != nil && t.ctx.Err() != nil {
		return nil, wire.NotLeader(m.leaderAddress())
	}
	return done, err
}

// admitName is admit for a change that adds one path.
func (m *Master) admitName(ctx context.Context, p string) (done func(), err error) {
	return m.admit(ctx, claims.Change{Names: []string{clean(p)}})
}

// admitMove is admit for a rename.
func (m *Master) admitMove(ctx context.Context, src, dst string) (done func(), err error) {
	return m.admit(ctx, claims.Change{Trees: []string{clean(src), clean(dst)}})
}

// admitPublished is admit for a file that is published at a path.
func (m *Master) admitPublished(ctx context.Context, req *clusterpb.PublishRequest, p string) (done func(), err error) {
	if req.GetOver() == clusterpb.PublishRequest_THIS_FILE {
		return func() {}, nil
	}
	return m.admit(ctx, claims.Change{Claim: req.GetClaim(), Names: []string{p}, Announces: req.GetDirectory() != 0})
}

// Claim makes the caller the only client that adds names in a tree, and tells it the names that are there.
func (s *writesService) Claim(ctx context.Context, req *clusterpb.ClaimRequest) (*clusterpb.ClaimState, error) {
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	c := claims.Claim{ID: req.GetId(), Client: wire.ClientOf(ctx), Path: clean(req.GetPath())}
	if c.ID == "" || c.Client == "" || c.Path == "/" || len(c.ID+c.Client+c.Path) > claimedPathMax || s.store.Format() < claimsFormat {
		return &clusterpb.ClaimState{}, nil
	}
	if taken, err := t.claims().Take(c); !taken {
		return &clusterpb.ClaimState{}, err
	}
	state := &clusterpb.ClaimState{UsableMs: claims.UsableFor.Milliseconds()}
	if s.heldAround(c.Path) || !s.listClaimed(ctx, c.Path, state, new(claimedNamesMax)) || len(state.Directories) == 0 || t.ctx.Err() != nil {
		t.claims().Release(c.ID)
		return &clusterpb.ClaimState{}, nil
	}
	return state, nil
}

// heldAround says whether a change in or above a tree waits for its store. Its caller may be gone, and its names still come.
func (s *writesService) heldAround(dir string) bool {
	return slices.ContainsFunc(s.store.HeldRecords(), func(r *metastore.Record) bool {
		return slices.ContainsFunc(s.store.PathsOf(r), func(p string) bool { return within(p, dir) || within(dir, p) })
	})
}

// listClaimed adds a directory, and those below it, if the namespace knows all their names. It is false if there are more names than left.
func (s *writesService) listClaimed(ctx context.Context, dir string, to *clusterpb.ClaimState, left *int) bool {
	r, err := s.store.Resolve(dir)
	if err != nil || r.Inode == nil || !r.Inode.Dir || !s.mayLeaseNames(ctx, r) {
		return true
	}
	entries, err := s.store.List(r.Inode.ID, "", *left+1)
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
	t, err := s.leads()
	if err == nil {
		err = s.linearize(ctx) // a master that leads no more must not renew it
	}
	if err != nil {
		return nil, err
	}
	if !t.claims().Hold(ctx, req.GetId()) {
		return &clusterpb.ClaimState{}, nil
	}
	return &clusterpb.ClaimState{UsableMs: claims.UsableFor.Milliseconds()}, nil
}

// ReleaseClaim ends a claim.
func (s *writesService) ReleaseClaim(ctx context.Context, req *clusterpb.ClaimID) (*clusterpb.ClaimState, error) {
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	t.claims().Release(req.GetId())
	return &clusterpb.ClaimState{}, s.linearize(ctx) // or the leader has yet to hear of it
}
