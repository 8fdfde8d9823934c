package core

import (
	"maps"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
)

// InnerReadType is the attribute by which the directories of a namespace tell its read policy; their write policy is told by
// [metastore.InnerWriteType], which GooseFS's clients ask of the parent of a new file.
const InnerReadType = "innerReadType"

// shownXattr are the attributes of an inode as clients see them: its own, and what its mount says where it says nothing
// itself. They are not to be modified.
func shownXattr(n *metastore.Inode, mount metastore.Mount) map[string][]byte {
	own := withChecksum(n)
	for _, name := range [...]string{SettingsXattr, claimsXattr, RevokedXattr, RevokedKeysXattr, RestoredXattr, PermissionsXattr, diff.OwnModeXattr, diff.TopXattr, metastore.DescriptionXattr, metastore.ImpliedXattr} { // nobody's but the masters'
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
