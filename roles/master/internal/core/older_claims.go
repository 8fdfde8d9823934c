package core

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/nspath"
	"goosefs/roles/master/internal/sleep"
	"goosefs/roles/master/internal/writeback"
)

// Leaders up to release 0.6 let a mount claim a tree, and create files there before they heard of them. The first leader after an upgrade
// keeps other clients out of such trees for as long as a claim lasted.

const (
	claimsXattr   = "goosefs.claims" // of the root
	claimLifetime = 10 * time.Second
)

type olderClaim struct{ Client, Path string }

// readOlderClaims returns the claims that were saved, and has them removed when they have expired.
func (co *Core) readOlderClaims(t *Term) (claims []olderClaim) {
	root, _, err := co.Store.Get(metastore.RootID)
	if err != nil || root.Xattr[claimsXattr] == nil {
		return nil
	}
	if err := json.Unmarshal(root.Xattr[claimsXattr], &claims); err != nil {
		co.Log.Error("cannot read the claims of the leader before", "err", err)
	}
	co.Go(func() {
		if sleep.For(t.Ctx, time.Until(t.began.Add(claimLifetime))) {
			remove := metastore.SetAttribute{Header: co.Header(), Path: "/", FromSource: true, RemoveXattr: []string{claimsXattr}}
			_, _ = co.Propose(t.Ctx, remove) // or the next leader does
		}
	})
	return claims
}

// ClaimedByOthers reports whether a claim of another client lasts at, above or below a path.
func (t *Term) ClaimedByOthers(p, client string) bool {
	return slices.ContainsFunc(t.olderClaims(), func(c olderClaim) bool {
		return c.Client != client && (nspath.Within(p, c.Path) || nspath.Within(c.Path, p)) && time.Since(t.began) < claimLifetime
	})
}

func (co *Core) awaitOlderClaims(ctx context.Context, c writeback.Change) error {
	t, err := co.Leads()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(append([]string{c.Path}, c.Touched...), func(p string) bool { return t.ClaimedByOthers(p, c.Client) }) {
		sleep.For(ctx, time.Until(t.began.Add(claimLifetime)))
		return ctx.Err()
	}
	return nil
}
