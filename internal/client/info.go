package client

import (
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
)

// infoOf reads a FileInfo as the masters send it.
func infoOf(p *pb.FileInfo) Info {
	i := Info{
		Path: p.GetPath(), Name: p.GetName(), ID: p.GetFileId(), Dir: p.GetFolder(), Symlink: p.GetSymlink(), FollowedLink: p.GetFollowedLink(),
		Length: p.GetLength(), BlockSize: p.GetBlockSizeBytes(),
		Mode: uint32(p.GetMode()), Owner: p.GetOwner(), Group: p.GetGroup(),
		Created: millis(p.GetCreationTimeMs()), Modified: millis(p.GetLastModificationTimeMs()), Accessed: millis(p.GetLastAccessTimeMs()),
		Completed: p.GetCompleted(), Cacheable: p.GetCacheable(), ReadPolicy: ReadPolicy(p.GetReadPolicy()), Persistence: p.GetPersistenceState(),
		Percent: int(p.GetInGooseFSPercentage()), MountID: p.GetMountId(), MountPoint: p.GetMountPoint(),
		UFSPath: p.GetUfsPath(), Fingerprint: p.GetUfsFingerprint(), Xattr: p.GetXattr(),
		ACL: beyondMode(aclOf(p.GetAcl())), DefaultACL: aclOf(p.GetDefaultAcl()),
		Emptied: p.GetEmptied(), Rewritten: p.GetRewritten(),
		Number: p.GetFileNumber(), Revision: p.GetRevision(), Patched: p.GetPatched(), Links: int(p.GetLinks()), ReadOnly: p.GetReadOnly(),
		ClusterID: p.GetClusterId(), Description: p.GetDescription(), capability: p.GetCapability(),
	}
	i.Modified, i.Accessed = i.Modified.Add(time.Duration(p.GetModificationNanos())), i.Accessed.Add(time.Duration(p.GetAccessNanos()))
	if ns := p.GetStatusTime(); ns != 0 {
		i.Changed = time.Unix(0, ns)
	} else if ms := p.GetChangeTimeMs(); ms != 0 && ms >= p.GetLastModificationTimeMs() {
		i.Changed = millis(ms)
	}
	if i.Dir {
		i.Length = p.GetChildren()
	}
	for _, b := range p.GetFileBlockInfos() {
		block := Block{ID: b.GetBlockInfo().GetBlockId(), Offset: b.GetOffset(), Length: b.GetBlockInfo().GetLength()}
		for _, l := range b.GetBlockInfo().GetLocations() {
			address := l.GetWorkerAddress()
			at := Location{WorkerID: l.GetWorkerId(), Host: address.GetHost(), Port: int(address.GetRpcPort())}
			for _, tier := range address.GetTieredIdentity().GetTiers() {
				switch tier.GetTierName() {
				case wire.MediumTier:
					at.Tier = tier.GetValue()
				case wire.NearTier:
					at.Near = true
				case wire.SocketTier:
					at.Socket = tier.GetValue()
				}
			}
			block.Locations = append(block.Locations, at)
		}
		i.Blocks = append(i.Blocks, block)
	}
	if i.ReadOnly && len(i.Blocks) > 0 && wire.FileID(i.Blocks[0].ID) != wire.FileID(i.ID) { // a snapshot's file with the blocks of another one
		i.Number, i.ID = i.FileNumber(), wire.FileID(i.Blocks[0].ID)
	}
	return i
}

func millis(ms int64) time.Time { return time.UnixMilli(ms) }

// nanos is what a time has beyond whole milliseconds.
func nanos(t time.Time) int32 { return int32(t.Nanosecond() % 1e6) }

// modeOf writes permission bits as the wire has them.
func modeOf(mode uint32) *pb.PMode {
	bits := func(shift uint) *pb.Bits { return pb.Bits(mode>>shift&7 + 1).Enum() }
	m := &pb.PMode{OwnerBits: bits(6), GroupBits: bits(3), OtherBits: bits(0)}
	if special := mode >> 9 & 7; special != 0 {
		m.SpecialBits = &special
	}
	return m
}
