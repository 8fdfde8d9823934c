package worker

import (
	"context"
	"maps"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

const grantsKept = 100_000

// grants knows who may use which file: from the capability that a caller shows, or else from the masters, whose consent is
// remembered for [auth.GrantLife]. While no master leads, a permission to read that held when the leader was last heard goes on holding.
type grants struct {
	ask   func(context.Context, *clusterpb.CheckFileRequest) error
	epoch func() int // see [sources.epoch]

	withoutLeader time.Duration // for how long such a permission holds

	mu struct {
		sync.Mutex
		until map[grant]time.Time
		keys  map[int64]toldKey // of all masters, by id

		heard      time.Time // when a leader was last known
		leaderless bool      // none was when the worker last looked
	}
}

type grant struct {
	who   auth.Identity
	file  int64
	write bool
	epoch int
}

type toldKey struct {
	auth.Key
	epoch int
	until time.Time
}

// keyKept is how long a key is trusted after a master has last named it: longer than its last capability holds.
const keyKept = 2 * auth.GrantLife

func newGrants(ask func(context.Context, *clusterpb.CheckFileRequest) error, epoch func() int) *grants {
	g := &grants{ask: ask, epoch: epoch}
	g.mu.until, g.mu.keys = make(map[grant]time.Time), make(map[int64]toldKey)
	return g
}

// allow fails unless the caller may read, or write, a file. c may be nil.
func (g *grants) allow(ctx context.Context, who auth.Identity, file int64, write bool, c *pb.Capability) error {
	want, now := grant{who, file, write, g.epoch()}, time.Now()
	if g.known(want, c, now) || g.outlastsLeader(want, c, now) {
		return nil
	}
	err := g.ask(ctx, &clusterpb.CheckFileRequest{
		FileId: file, Write: write, User: who.User, Proof: int32(who.Proof), Peer: who.Peer, Uid: who.UID, Limited: who.Limited,
	})
	switch errno := errnoOf(err); {
	case err == nil:
		g.keep(want, now)
		return nil
	case errno == syscall.EACCES:
		return err
	case client.Leaderless(err) && ctx.Err() == nil:
		g.noteLeader(false, now)
		if g.outlastsLeader(want, c, now) {
			return nil
		}
	}
	return unknown(file, err)
}

// noteLeader records whether a master leads.
func (g *grants) noteLeader(leads bool, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.leaderless = !leads
	if leads {
		g.mu.heard = now
	}
}

func (g *grants) outlastsLeader(want grant, c *pb.Capability, now time.Time) bool {
	g.mu.Lock()
	heard, leaderless := g.mu.heard, g.mu.leaderless
	g.mu.Unlock()
	return leaderless && !want.write && now.Sub(heard) < g.withoutLeader && g.known(want, c, heard)
}

func (g *grants) known(want grant, c *pb.Capability, now time.Time) bool {
	g.mu.Lock()
	until, key := g.mu.until[want], g.mu.keys[c.GetKeyId()]
	g.mu.Unlock()
	return now.Before(until) || !want.write && key.epoch == want.epoch && now.Before(key.until) && key.Grants(c, want.who.User, want.file, now)
}

func (g *grants) keep(given grant, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.mu.until) >= grantsKept {
		clear(g.mu.until)
	}
	g.mu.until[given] = now.Add(auth.GrantLife)
}

// learn takes the keys that a master has told in an epoch.
func (g *grants) learn(told []*clusterpb.CapabilityKey, epoch int) {
	if len(told) == 0 {
		return
	}
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.mu.keys, func(_ int64, key toldKey) bool { return now.After(key.until) })
	for _, t := range told {
		if key := (auth.Key{ID: t.GetId()}); copy(key.Secret[:], t.GetSecret()) == len(key.Secret) {
			g.mu.keys[key.ID] = toldKey{key, epoch, now.Add(keyKept)}
		}
	}
}
