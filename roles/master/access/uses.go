package access

import (
	"context"
	"path"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// Use is what a master does with one path in a user's name, while it goes through a tree for a call, a job or a time to live.
type Use int

// The uses, and what each needs besides x on all directories above the path.
const (
	List     Use = iota // r
	ListTree            // r, and r and x on the directories that are known below it
	Read                // r of a file
	Free                // r; of a pinned file also the right to unpin it
	Remove              // w of the directory; if that is sticky, ownership of it or of the path
	Set                 // ownership, as for a pin or a time to live
)

// Check returns an error unless the user of ctx may use a path so. It goes by what the namespace knows now, and asks no under file system.
func (k *Checker) Check(ctx context.Context, use Use, p string) error {
	c := k.callerOf(ctx)
	if k.exempt(c) {
		return nil
	}
	switch use {
	case List:
		return k.checkPath(c, requirement{op: "list", path: p, action: toRead})
	case ListTree:
		if r := (requirement{op: "list", path: p, action: toRead, recursive: true}); k.concerns(r) {
			return k.checkKnownTree(ctx, c, r)
		}
		return nil
	case Read:
		return k.checkPath(c, requirement{op: "read", path: p, action: toStat})
	case Free:
		return k.checkFree(c, p)
	case Remove:
		return k.checkPath(c, requirement{op: "delete", path: p, action: toRemove})
	}
	return k.checkPath(c, requirement{op: "set", path: p, action: toOwn})
}

// MayListBoth reports whether the user of ctx could list a directory at the time of a change, and is not barred from its path now.
func (k *Checker) MayListBoth(ctx context.Context, then *metastore.Directory) bool {
	c, r := k.callerOf(ctx), requirement{op: "list", path: then.Path, action: toRead}
	return k.exempt(c) || k.checkChain(c, r, then.Chain(), true) == nil && k.checkPath(c, r) == nil
}

// checkFree lets those drop a pinned file who could unpin it: its owner, and the owner of the pinned path.
func (k *Checker) checkFree(c caller, p string) error {
	r := requirement{op: "free", path: p, action: toRead}
	if err := k.checkPath(c, r); err != nil || k.PinOf == nil {
		return err
	}
	owns := func(p string) bool { return k.checkPath(c, requirement{op: "free", path: p, action: toOwn}) == nil }
	if pin := k.PinOf(p); pin != "" && !owns(pin) && !owns(p) {
		return permissionError(r, syscall.EPERM, "path=%s is pinned, and user=%s may not unpin it", p, c.user)
	}
	return nil
}

// checkTree checks all that is below a directory. Before a removal it loads what the namespace may not know, unless what it knows
// refuses the call already.
func (k *Checker) checkTree(ctx context.Context, c caller, r requirement, found metastore.Resolution, dir *metastore.Inode) error {
	if err := k.checkChildren(ctx, c, r, dir, found.Path); err != nil || r.action != toRemoveAll || found.Inode == nil || !dir.Dir {
		return err
	}
	load := k.LoadTree
	if r.unchecked && k.CompareTree != nil {
		load = k.CompareTree
	}
	if err := load(ctx, found); err != nil {
		return err
	}
	return k.checkKnownTree(ctx, c, r) // the directory itself may have seemed empty
}

// checkKnownTree checks a path and what the namespace knows below it.
func (k *Checker) checkKnownTree(ctx context.Context, c caller, r requirement) error {
	chain, p, whole, err := k.Namespace.Chain(r.path)
	if err == nil {
		err = k.checkChain(c, r, chain, whole)
	}
	if err != nil || !whole {
		return err
	}
	return k.checkChildren(ctx, c, r, &chain[len(chain)-1], p)
}

// listPage is how many children of a directory are read at once.
const listPage = 1000

// checkChildren checks what is below dir, which has the path p.
func (k *Checker) checkChildren(ctx context.Context, c caller, r requirement, dir *metastore.Inode, p string) error {
	if !dir.Dir {
		return nil
	}
	if !k.Off() {
		if err := checkDescent(c, r, dir, p); err != nil {
			return err
		}
	}
	for after := ""; ; {
		children, err := k.Namespace.List(dir.ID, after, listPage)
		if err != nil && absent(err) || err == nil && len(children) == 0 {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		for i := range children {
			n, at := &children[i], path.Join(p, children[i].Name)
			err := k.checkChild(c, r, dir, n, at)
			if err == nil {
				err = k.checkChildren(ctx, c, r, n, at)
			}
			if err != nil {
				return err
			}
		}
		after = children[len(children)-1].Name
	}
}

// checkChild checks one entry of a directory. A call that reads a tree only lists its directories.
func (k *Checker) checkChild(c caller, r requirement, dir, n *metastore.Inode, at string) error {
	if r.action == toRead && !n.Dir {
		return nil
	}
	if !k.Off() {
		if err := checkSticky(c, r, dir, n, at); err != nil {
			return err
		}
		if err := checkInode(c, r, n, func(want right) error { return missingRight(c, r, want, at, n) }); err != nil {
			return err
		}
	}
	if c.neighbor == nil {
		return nil
	}
	r.path = at
	return k.checkPath(c, r)
}

// keyLife is how long a key signs. A worker that leaves the cluster knows two keys, which soon are of no use.
const keyLife = 2 * auth.GrantLife

// keys has the key that signs capabilities, and the one after it, which workers learn in advance. Each master has its own, in memory only.
type keys struct {
	mu        sync.Mutex
	now, next auth.Key
	until     time.Time // when next follows; zero: there are none yet
}

func (k *keys) at(t time.Time) (now, next auth.Key) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.until.IsZero() {
		k.next = auth.NewKey()
	}
	if !t.Before(k.until) {
		k.now, k.next, k.until = k.next, auth.NewKey(), t.Add(keyLife)
	}
	return k.now, k.next
}

// TellKeysEvery is how often a worker is to be told [Checker.Keys].
const TellKeysEvery = auth.GrantLife / 2

// Keys are those that a worker needs for the capabilities of this master.
func (k *Checker) Keys() []*clusterpb.CapabilityKey {
	now, next := k.keys.at(time.Now())
	return []*clusterpb.CapabilityKey{{Id: now.ID, Secret: now.Secret[:]}, {Id: next.ID, Secret: next.Secret[:]}}
}

// grant puts a capability into the status of a file, if that version is at the path and the caller may read it.
func (k *Checker) grant(c caller, path string, info *pb.FileInfo) bool {
	if info == nil || info.GetFolder() {
		return false
	}
	chain, _, whole, err := k.Namespace.Chain(path)
	if err != nil || !whole || chain[len(chain)-1].ID != info.GetFileId() || k.checkChain(c, requirement{op: "read", path: path, action: toStat}, chain, true) != nil {
		return false
	}
	now := time.Now()
	key, _ := k.keys.at(now)
	info.Capability = key.Grant(c.user, chain[len(chain)-1].ContentID(), now)
	return true
}

// AllowRead says whether the user of ctx may read the bytes that have an id.
func (k *Checker) AllowRead(ctx context.Context, id int64) error {
	if c := k.callerOf(ctx); !k.exempt(c) {
		return k.checkContent(c, id)
	}
	return nil
}

// CheckFile answers a worker that asks about one of its callers. An unverified writer whose session is lost has no name. It is taken to have
// named the file's owner, as it could: so it writes no superuser's file.
func (k *Checker) CheckFile(req *clusterpb.CheckFileRequest) error {
	id := auth.Identity{User: req.GetUser(), Proof: auth.Proof(req.GetProof()), Peer: req.GetPeer(), UID: req.GetUid(), Limited: req.GetLimited()}
	if id.User == "" && id.Limited && req.GetWrite() {
		f, _, _ := k.FileOf(req.GetFileId()) // the check meets the same error
		id.User = f.Owner
	}
	c := k.callerWith(k.Superusers.Settle(id))
	switch {
	case k.exempt(c):
		return nil
	case req.GetWrite():
		return k.checkVersion(c, req.GetFileId(), toFill)
	}
	return k.checkContent(c, req.GetFileId())
}
