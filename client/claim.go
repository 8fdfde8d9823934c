package client

import (
	"context"
	"crypto/rand"
	"io/fs"
	"syscall"
)

// Claim made a client the only one that adds names in a tree.
//
// Deprecated: it is always refused. Mounts hold trees through their queues.
type Claim struct{ id, root string }

// NewClaim prepares a claim on the directory at a clean path.
//
// Deprecated: see [Claim].
func (f *FS) NewClaim(root string) *Claim { return &Claim{id: rand.Text(), root: root} }

// ID names the claim.
func (c *Claim) ID() string { return c.id }

// Take fails with EBUSY.
func (c *Claim) Take(ctx context.Context) error {
	return &fs.PathError{Op: "claim", Path: c.root, Err: syscall.EBUSY}
}

// Hold reports false.
func (c *Claim) Hold(ctx context.Context) bool { return false }

// Free reports false.
func (c *Claim) Free(at string) bool { return false }

// Stop does nothing.
func (c *Claim) Stop() {}

// ReleaseClaim does nothing.
//
// Deprecated: see [Claim].
func (f *FS) ReleaseClaim(ctx context.Context, id string) error { return nil }

// KnownAbsent reports false: only a call tells that nothing is at a path.
//
// Deprecated: use [FS.Stat].
func (f *FS) KnownAbsent(at string) bool { return false }
