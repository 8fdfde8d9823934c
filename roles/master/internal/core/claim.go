package core

import (
	"context"
	"encoding/json"
	"path"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
	"goosefs/roles/master/internal/sleep"
	"goosefs/wire"
)

const (
	// claimsXattr is the extended attribute of / that holds the claims, for the next leader.
	claimsXattr = "goosefs.claims"
	// ClaimsFormat is the journal format from which on every master obeys claims.
	ClaimsFormat = metastore.LogFormat

	ClaimedNamesMax = 4096 // of a tree, when it is claimed
	ClaimedPathMax  = 256  // bytes of path, id and client together: all claims fit into the attribute
)

// claimsOf makes the table of a leadership, when its master can answer for the namespace.
func (co *Core) claimsOf(t *Term) *claims.Table {
	var earlier []claims.Claim
	if root, _, err := co.Store.Get(metastore.RootID); err == nil && root.Xattr[claimsXattr] != nil {
		if err := json.Unmarshal(root.Xattr[claimsXattr], &earlier); err != nil {
			co.Log.Error("cannot read the claims of the leader before", "err", err)
		}
	}
	save := func(all []claims.Claim) error {
		if t.Ctx.Err() != nil {
			return co.NotLeader()
		}
		set := metastore.SetAttribute{Header: co.Header(), Path: "/", FromSource: true, RemoveXattr: []string{claimsXattr}}
		if len(all) > 0 {
			value, _ := json.Marshal(all) // strings only
			set.SetXattr, set.RemoveXattr = map[string][]byte{claimsXattr: value}, nil
		}
		_, err := co.Propose(t.Ctx, set)
		return err
	}
	announce := func(ctx context.Context, dirs []string, upTo time.Time) {
		if t.Keeper.Table.Len() > 0 {
			sleep.For(ctx, time.Until(upTo))
			t.Keeper.Table.DemandNewFiles(ctx, dirs)
		}
	}
	return claims.New(earlier, t.began, claims.Options{Save: save, Lease: co.Options.NameLease, Announce: announce})
}

// Admit returns when no other client believes that it alone adds the names of a change. It comes before all locks of paths. done is
// called when the change is over.
func (co *Core) Admit(ctx context.Context, change claims.Change) (done func(), err error) {
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	change.Client = wire.ClientOf(ctx)
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.Ctx, cancel)()
	done, err = t.Claims().Admit(waiting, change)
	if err != nil && t.Ctx.Err() != nil {
		return nil, co.NotLeader()
	}
	return done, err
}

// AdmitName is admit for a change that adds one path.
func (co *Core) AdmitName(ctx context.Context, p string) (done func(), err error) {
	return co.Admit(ctx, claims.Change{Names: []string{path.Clean(p)}})
}
