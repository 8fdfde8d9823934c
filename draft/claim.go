package draft

import (
	"context"
	"errors"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/client"
)

// A file that must be the only one of its name can be unannounced only under a [client.Claim]. Programs such as tar and git make many
// such files in a tree that they have just made, and that tree is claimed. A single lock file, or one in a directory of somebody
// else, is always made by the masters.

const (
	claimAfter  = 3                // exclusive files in a row
	rowPause    = time.Second      // between two files of a row, at most
	newTreeFor  = 10 * time.Second // after it was made or claimed, a tree can be claimed
	newTreesMax = 256
	claimsMax   = 8
	releaseWait = 10 * time.Second // after which the masters have ended a claim by themselves
	endWait     = 2 * time.Second  // of a mount that ends, for its claims to be released

	claimPrefix = "claim-" // of an empty file beside the journal, before the id: the next process releases the claim
)

// claimed is a tree that this mount claims.
type claimed struct {
	*client.Claim
	root  string
	stop  context.CancelFunc
	ended chan struct{}

	// Guarded by the lock of the set.
	taken bool
	used  bool // since the last renewal
}

// claiming is what the set knows about claims; its lock guards it.
type claiming struct {
	newTrees map[string]time.Time // directories that this mount has made, but not those in them
	claims   map[string]*claimed  // by root
	row      int                  // exclusive files
	last     time.Time            // when the last of them was made
	renames  int                  // under way
}

// around finds the key that is a path or above it.
func around[T any](m map[string]T, at string) (key string, value T, ok bool) {
	for ; len(m) > 0 && len(at) > 1; at = path.Dir(at) {
		if value, ok := m[at]; ok {
			return at, value, true
		}
	}
	return "", value, false
}

// MadeDirectory notes that this mount has made a directory.
func (x *Files) MadeDirectory(at string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, c, ok := around(x.mu.claims, at); ok {
		c.used = true
		return
	}
	maps.DeleteFunc(x.mu.newTrees, func(_ string, made time.Time) bool { return time.Since(made) > newTreeFor })
	if len(x.mu.newTrees) >= newTreesMax {
		clear(x.mu.newTrees)
	}
	if _, _, ok := around(x.mu.newTrees, at); !ok {
		x.mu.newTrees[at] = time.Now()
	}
}

// ClaimedRoot is the top of the new tree that a path is in, while this mount claims that; otherwise it is empty.
func (x *Files) ClaimedRoot(at string) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if root, c, ok := around(x.mu.claims, at); ok && c.taken {
		return root
	}
	return ""
}

// Renaming announces all files. Until done is called no exclusive file stays unannounced: the rename may take it out of its claim.
func (x *Files) Renaming(ctx context.Context) (done func()) {
	count := func(more int) {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.mu.renames += more
	}
	count(1)
	x.Announce(ctx)
	return func() { count(-1) }
}

// claimFor claims the tree of an exclusive file that is about to be made, if that is worth it.
func (x *Files) claimFor(ctx context.Context, at string) {
	holding, stop := context.WithCancel(context.Background())
	c := x.newClaim(at, stop)
	if c == nil {
		stop()
		return
	}
	err := x.markClaim(c.ID())
	if err == nil {
		err = c.Take(ctx)
	}
	x.mu.Lock()
	c.taken = err == nil
	x.mu.Unlock()
	go func() {
		defer stop()
		x.endClaim(c, err == nil && x.hold(holding, c))
	}()
}

func (x *Files) newClaim(at string, stop context.CancelFunc) *claimed {
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.mu.last) > rowPause {
		x.mu.row = 0
	}
	x.mu.row, x.mu.last = x.mu.row+1, time.Now()
	if _, _, has := around(x.mu.claims, at); has || x.mu.row < claimAfter || len(x.mu.claims) >= claimsMax {
		return nil
	}
	root, made, ok := around(x.mu.newTrees, at)
	if !ok || time.Since(made) > newTreeFor {
		return nil
	}
	delete(x.mu.newTrees, root)
	c := &claimed{Claim: x.fs.NewClaim(root), root: root, stop: stop, ended: make(chan struct{})}
	x.mu.claims[root] = c
	return c
}

// hold renews a claim while it is used. It is false if the claim has to end before that.
func (x *Files) hold(ctx context.Context, c *claimed) (unused bool) {
	for !unused && c.Hold(ctx) {
		x.mu.Lock()
		unused, c.used = !c.used, false
		x.mu.Unlock()
	}
	return unused
}

// endClaim gives a claim back. again says whether its tree may be claimed once more.
func (x *Files) endClaim(c *claimed, again bool) {
	defer close(c.ended)
	c.Stop()
	x.release(c.ID())
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.mu.claims, c.root)
	if again {
		x.mu.newTrees[c.root] = time.Now()
	}
}

// release announces the files of a claim that is used no more, and then lets other clients in. If a file cannot be announced, they stay
// out until the claim expires.
func (x *Files) release(id string) {
	ctx, cancel := context.WithTimeout(context.Background(), releaseWait)
	defer cancel()
	if x.announceIf(ctx, func(as *NewFile) bool { return as.Claim == id }) != nil {
		return
	}
	if err := x.fs.ReleaseClaim(ctx, id); (err == nil || errors.Is(err, errors.ErrUnsupported)) && x.journal != nil {
		os.Remove(filepath.Join(x.opts.Dir, claimPrefix+id))
	}
}

func (x *Files) markClaim(id string) error {
	if x.journal == nil {
		return nil
	}
	return os.WriteFile(filepath.Join(x.opts.Dir, claimPrefix+id), nil, 0o600)
}

// releaseEarlierClaims releases those that an earlier process left, in the background.
func (x *Files) releaseEarlierClaims() {
	entries, _ := os.ReadDir(x.opts.Dir) // or they expire
	for _, e := range entries {
		if id, ok := strings.CutPrefix(e.Name(), claimPrefix); ok {
			go x.release(id)
		}
	}
}

// endClaims releases all claims, if the masters answer soon.
func (x *Files) endClaims() {
	x.mu.Lock()
	all := slices.Collect(maps.Values(x.mu.claims))
	x.mu.Unlock()
	for _, c := range all {
		c.stop()
	}
	waiting, cancel := context.WithTimeout(context.Background(), endWait)
	defer cancel()
	for _, c := range all {
		select {
		case <-c.ended:
		case <-waiting.Done():
		}
	}
}
