package client

import (
	"context"
	"crypto/rand"
	"io/fs"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// Claim makes this client the only one that adds names in a tree. So it knows which are free, and may promise one to a program before the
// masters hear of it. Other clients wait until the claim is released, or for 10 s after its last renewal.
//
// Call [Claim.Take], then [Claim.Hold] again and again, then [Claim.Stop]. Publish what was promised, then call [FS.ReleaseClaim].
type Claim struct {
	fs   *FS
	id   string
	root string

	// Guarded by the lock of claims.
	since time.Time // zero: not taken yet
	until time.Time
	names *nameTree
	size  int  // names that were noted
	moved bool // something was renamed: if the masters list the tree meanwhile, that may be from before
}

// claimedNamesMax is after how many names a claim ends.
const claimedNamesMax = 100_000

// claims are those that a client takes or uses.
type claims struct {
	mu  sync.Mutex
	all []*Claim
}

// NewClaim prepares a claim on the directory at a clean path.
func (f *FS) NewClaim(root string) *Claim {
	return &Claim{fs: f, id: rand.Text(), root: root, names: &nameTree{}}
}

// ID names the claim, also to a process that goes on with this one's work.
func (c *Claim) ID() string { return c.id }

// Take asks for the claim. It fails with EBUSY if the masters refuse, and with [errors.ErrUnsupported] if they are older.
func (c *Claim) Take(ctx context.Context) error {
	all := &c.fs.claims
	all.mu.Lock()
	all.all = append(all.all, c) // what this client adds from now on may be missing in the answer
	all.mu.Unlock()
	sent := time.Now()
	state, err := clusterpb.NewWritesClient(c.fs.toLeader("claim", c.root)).Claim(wire.AsClient(ctx, c.fs.id), &clusterpb.ClaimRequest{Id: c.id, Path: c.root})
	if err != nil {
		return err
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if state.GetUsableMs() == 0 || c.moved {
		return &fs.PathError{Op: "claim", Path: c.root, Err: syscall.EBUSY}
	}
	for _, listed := range state.GetDirectories() {
		if rel, ok := below(listed.GetPath(), c.root); ok {
			c.names.add(rel).list(listed.GetNames())
		}
	}
	c.since, c.until = time.Now(), sent.Add(time.Duration(state.GetUsableMs())*time.Millisecond)
	return nil
}

// Hold renews the claim, which takes up to half a second. It is false, at once, when the claim is to end.
func (c *Claim) Hold(ctx context.Context) bool {
	sent := time.Now()
	state, err := clusterpb.NewWritesClient(c.fs.toLeader("claim", c.root)).HoldClaim(ctx, &clusterpb.ClaimID{Id: c.id})
	c.fs.claims.mu.Lock()
	defer c.fs.claims.mu.Unlock()
	if err != nil || state.GetUsableMs() == 0 || c.size > claimedNamesMax {
		return false
	}
	c.until = sent.Add(time.Duration(state.GetUsableMs()) * time.Millisecond)
	return true
}

// Free says whether nothing is at a clean path, and no other client can make anything there before this one has published it.
func (c *Claim) Free(at string) bool {
	c.fs.claims.mu.Lock()
	defer c.fs.claims.mu.Unlock()
	return c.freeLocked(at)
}

func (c *Claim) freeLocked(at string) bool {
	rel, ok := below(at, c.root)
	return ok && time.Now().Before(c.until) && c.names.lacks(rel)
}

// Stop ends the use of the claim: nothing is free from now on.
func (c *Claim) Stop() {
	all := &c.fs.claims
	all.mu.Lock()
	defer all.mu.Unlock()
	all.all = slices.DeleteFunc(all.all, func(other *Claim) bool { return other == c })
	c.names = &nameTree{}
}

// ReleaseClaim lets other clients add names in the tree of a claim again. That there is no such claim is no error.
func (f *FS) ReleaseClaim(ctx context.Context, id string) error {
	return change(ctx, clusterpb.NewWritesClient(f.toLeader("release", "a claim")).ReleaseClaim, &clusterpb.ClaimID{Id: id})
}

func (all *claims) free(at string) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.ContainsFunc(all.all, func(c *Claim) bool { return c.freeLocked(at) })
}

// outcome is what a call of this client has left at a path.
type outcome int

const (
	mayExist outcome = iota // what was below it is as it was
	anything                // another tree may be there
	emptyDir                // a new directory
	noLonger                // nothing
)

// note tells the claims what a call, which was sent at a time, has left at a clean path.
func (all *claims) note(at string, is outcome, sent time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, c := range all.all {
		if rel, inside := below(at, c.root); inside {
			c.noteLocked(rel, is, sent)
		} else if _, above := below(c.root, at); above && is != mayExist {
			c.noteLocked("", anything, sent)
		}
	}
}

func (c *Claim) noteLocked(rel string, is outcome, sent time.Time) {
	c.size++
	c.moved = c.moved || is == anything
	if is != anything && (c.since.IsZero() || sent.Before(c.since)) {
		is = mayExist // another client may have come between the call and the claim
	}
	c.names.note(rel, is)
}
