package access

import (
	"context"
	"sync"
	"time"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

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
