package core

import (
	"fmt"
	"maps"
	"time"

	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/workers"

	"google.golang.org/protobuf/proto"
)

// maxBlocksListed is how many blocks a file may have whose blocks are all told: more do not fit into an answer. Of a longer
// file clients compute them.
const maxBlocksListed = 20_000

func BlocksListed(n *metastore.Inode) bool {
	return n.Length > 0 && n.BlockSize > 0 && n.Length/n.BlockSize < maxBlocksListed
}

// FileInfo is an inode, whose fields it shares, as clients see it. p is its path, m the mount that it is in, ufsPath its place there.
func (co *Core) FileInfo(n *metastore.Inode, p string, mount metastore.Mount, ufsPath string) *pb.FileInfo {
	mount.Policy = co.Settings.policyAt(p, mount.Policy)
	state := n.Persistence // what the cache lost of it may come back: it is nothing that the log need know
	if _, found := co.FirstLostBlock(n, co.Now()); found {
		state = metastore.Lost
	} else if state == metastore.Persisted && !n.Dir && co.Store.Renaming(n.ID) {
		state = metastore.ToBePersisted // its bytes are safe, but whoever waits for this state is about to look for its name
	}
	info := &pb.FileInfo{
		FileId: &n.ID, Name: &n.Name, Path: &p, UfsPath: proto.String(secrets.MaskURI(ufsPath)),
		Length: &n.Length, BlockSizeBytes: &n.BlockSize,
		CreationTimeMs: &n.CreateTime, LastModificationTimeMs: &n.ModTime, LastAccessTimeMs: &n.AccessTime,
		Completed: proto.Bool(n.Completed || n.Dir), Folder: &n.Dir, Cacheable: proto.Bool(mount.Policy.Read.Keeps()),
		Persisted: proto.Bool(n.Persistence == metastore.Persisted), PersistenceState: proto.String(state.String()),
		Owner: &n.Owner, Group: &n.Group, Mode: proto.Int32(int32(n.Mode)),
		MountPoint: proto.Bool(n.MountID != 0), MountId: &mount.ID, Xattr: shownXattr(n, mount), Description: n.Description(),
		UfsFingerprint: proto.String(fingerprint(n, mount, co.Sources.KindOf(mount))), ClusterId: new(co.History.Cluster()),
	}
	if p := mount.Policy.Read; p != metastore.NoReadPolicy {
		info.ReadPolicy = pb.ReadPType(p).Enum()
	}
	if n.ChangeTime != 0 {
		info.ChangeTimeMs = &n.ChangeTime
	}
	if n.StatusTime != 0 {
		info.StatusTime = &n.StatusTime
	} else if n.ModTime > co.Now().UnixMilli() { // an earlier release has stored it
		info.StatusTime = new(time.UnixMilli(max(n.CreateTime, n.ChangeTime)).UnixNano())
	}
	co.describeIdentity(info, n, mount)
	if n.Symlink != "" {
		info.Symlink = &n.Symlink
	}
	if n.FollowedLink != "" {
		info.FollowedLink = new(linkTarget(mount, n.FollowedLink))
	}
	if len(n.ACL) > 0 { // else the mode says all, and a listing is shorter for it
		info.Acl = access.ACL(n)
	}
	if len(n.DefaultACL) > 0 {
		info.DefaultAcl = access.DefaultACL(n)
	}
	percent := int32(100)
	if n.Dir {
		info.Length, info.Children, percent = proto.Int64(0), &n.Children, 0
	} else if BlocksListed(n) {
		blocks, cached := co.Workers.Locate(n.ContentID(), n.Length, n.BlockSize, co.Options.StripeSize)
		if n.Symlink == "" { // whose length is no bytes of anything
			percent = int32(100 * float64(min(cached, n.Length)) / float64(n.Length))
		}
		if n.Patched {
			percent = max(percent, co.percentOfParts(n))
		}
		for i, at := range blocks {
			info.BlockIds = append(info.BlockIds, wire.BlockID(n.ContentID(), int64(i)))
			info.FileBlockInfos = append(info.FileBlockInfos, blockInfo(n, int64(i), at))
		}
	}
	info.InGooseFSPercentage, info.InMemoryPercentage = &percent, proto.Int32(0)
	return info
}

// describeIdentity adds what mounts need to follow a file. What most files lack is left out, for shorter listings.
func (co *Core) describeIdentity(info *pb.FileInfo, n *metastore.Inode, mount metastore.Mount) {
	if n.Number != 0 {
		info.FileNumber, info.Revision, info.Patched = &n.Number, &n.Revision, &n.Patched
	}
	if n.Emptied != 0 {
		info.Emptied = &n.Emptied
	}
	if n.Revision != 0 && n.OnlyRewrites() {
		info.Rewritten = new(true)
	}
	if n.Linked {
		info.Links = new(int32(co.Store.Links(n)))
	}
	if n.ModNanos != 0 || n.AccessNanos != 0 {
		info.ModificationNanos, info.AccessNanos = new(int32(n.ModNanos)), new(int32(n.AccessNanos))
	}
	if co.Guard.ReadOnly(mount) && !n.Dir {
		info.ReadOnly = new(true)
	}
}

// percentOfParts estimates how much of a patched version is cached: it lacks at most what its stored parts lack.
func (co *Core) percentOfParts(n *metastore.Inode) int32 {
	var missing int64
	for _, p := range co.Store.Parts(n.ID) {
		if p.Stored {
			_, cached := co.Workers.Locate(p.ID, p.Length, p.BlockSize, co.Options.StripeSize)
			missing += p.Length - cached
		}
	}
	return int32(100 * float64(n.Length-min(missing, n.Length)) / float64(n.Length))
}

func blockInfo(n *metastore.Inode, index int64, at []workers.Location) *pb.FileBlockInfo {
	offset := index * n.BlockSize
	block := &pb.BlockInfo{BlockId: proto.Int64(wire.BlockID(n.ContentID(), index)), Length: proto.Int64(min(n.BlockSize, n.Length-offset))}
	for _, l := range at {
		address := &pb.WorkerNetAddress{Host: &l.Host, RpcPort: proto.Int32(int32(l.Port)), DataPort: proto.Int32(int32(l.Port))}
		var tiers []*pb.LocalityTier
		if l.Medium != "" {
			tiers = append(tiers, &pb.LocalityTier{TierName: proto.String(wire.MediumTier), Value: &l.Medium})
		}
		if l.Near {
			tiers = append(tiers, &pb.LocalityTier{TierName: proto.String(wire.NearTier), Value: proto.String("true")})
		}
		if l.Socket != "" && index == 0 { // who holds the whole file holds its first block
			tiers = append(tiers, &pb.LocalityTier{TierName: proto.String(wire.SocketTier), Value: &l.Socket})
		}
		if tiers != nil {
			address.TieredIdentity = &pb.TieredIdentity{Tiers: tiers}
		}
		block.Locations = append(block.Locations, &pb.BlockLocation{WorkerId: &l.Worker, WorkerAddress: address})
	}
	return &pb.FileBlockInfo{BlockInfo: block, Offset: &offset}
}

// fingerprint is GooseFS's line about the object in the under file system.
func fingerprint(n *metastore.Inode, mount metastore.Mount, kind string) string {
	if n.Persistence != metastore.Persisted || mount.ID == 0 {
		return ""
	}
	what := "FILE"
	if n.Dir {
		what = "DIRECTORY"
	}
	line := fmt.Sprintf("TYPE|%s UFS|%s OWNER|%s GROUP|%s MODE|%d", what, kind, n.Owner, n.Group, n.Mode)
	if !n.Dir {
		line += " CONTENT_HASH|" + n.Version + " "
	}
	return line
}

func TrimSlash(s string) string {
	if len(s) > 1 && s[len(s)-1] == '/' {
		return s[:len(s)-1]
	}
	return s
}

// InfoAt is [Core.FileInfo] for an inode at a path of the namespace.
func (co *Core) InfoAt(n *metastore.Inode, p string) *pb.FileInfo {
	r, _ := co.Store.Resolve(p) // the path is the namespace's own
	return co.FileInfo(n, p, r.Mount, r.UFSPath)
}

// InnerReadType is the attribute by which the directories of a namespace tell its read policy; their write policy is told by
// [metastore.InnerWriteType], which GooseFS's clients ask of the parent of a new file.
const InnerReadType = "innerReadType"

// shownXattr are the attributes of an inode as clients see them: its own, and what its mount says where it says nothing
// itself. They are not to be modified.
func shownXattr(n *metastore.Inode, mount metastore.Mount) map[string][]byte {
	own := withChecksum(n)
	for _, name := range [...]string{SettingsXattr, claimsXattr, RevokedXattr, RevokedKeysXattr, RestoredXattr, PermissionsXattr, metasync.OwnModeXattr, metasync.TopXattr, metastore.DescriptionXattr, metastore.ImpliedXattr} { // nobody's but the masters'
		if _, has := own[name]; has {
			own = maps.Clone(own)
			delete(own, name)
		}
	}
	write, read := mount.Policy.Write.String(), mount.Policy.Read.String()
	if !n.Dir || write == "" && read == "" {
		return own
	}
	shown := make(map[string][]byte, len(own)+2)
	for name, policy := range map[string]string{metastore.InnerWriteType: write, InnerReadType: read} {
		if policy != "" {
			shown[name] = []byte(policy)
		}
	}
	maps.Copy(shown, own)
	return shown
}

// RevokedXattr is the extended attribute of / that lists revoked certificates. So all masters have it, and backups do.
const RevokedXattr = "goosefs.revoked"

const (
	RevokedKeysXattr = "goosefs.revoked.keys" // of /: the ids of the last access keys that were revoked, a line each
	RevokedKeysKept  = 256

	RestoredXattr = "goosefs.restored" // of /: when a cluster with credentials began from its backup
	RestoredHint  = 7 * 24 * time.Hour // how long the doctor tells of that
)

// mostClockAhead bounds the status times that are taken from clients.
const mostClockAhead = time.Hour

// StatusTime is what a command takes of the status time, in nanoseconds, that a mount has shown for new bytes. 0 leaves it to the command.
func (co *Core) StatusTime(shown int64) int64 {
	if shown < 0 || shown > co.Now().Add(mostClockAhead).UnixNano() || !co.Store.KeepsStatusTimes() {
		return 0
	}
	return shown
}
