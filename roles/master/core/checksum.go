package core

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// checksumXattr holds the id of a version, and the type and value of the checksum that its writer sent. Later versions inherit the
// attribute but have other ids, so they show no checksum. Its prefix keeps it out of the source.
const checksumXattr = "goosefs.checksum"

func checksumPrefix(file int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(file)) }

// keepChecksum stores the checksum, if any, with which a client is about to complete a file.
func (co *Core) keepChecksum(ctx context.Context, r metastore.Resolution, o *pb.CompleteFilePOptions) error {
	if o == nil || o.CrcType == nil || o.CrcValue == nil {
		return nil
	}
	value := binary.BigEndian.AppendUint32(append(checksumPrefix(r.Inode.ID), byte(o.GetCrcType())), uint32(o.GetCrcValue()))
	_, err := co.Propose(ctx, metastore.SetAttribute{
		Header: co.Header(), Path: r.Path, IfID: r.Inode.ID, SetXattr: map[string][]byte{checksumXattr: value},
		FromSource: true, // which leaves the change time alone
	})
	return err
}

// withChecksum returns the attributes of an inode, with its checksum in the form that GooseFS's clients expect.
func withChecksum(n *metastore.Inode) map[string][]byte {
	stored := n.Xattr[checksumXattr]
	if stored == nil {
		return n.Xattr
	}
	shown := maps.Clone(n.Xattr)
	delete(shown, checksumXattr)
	if sum, current := bytes.CutPrefix(stored, checksumPrefix(n.ID)); current && n.Completed && len(sum) > 0 {
		shown[wire.ChecksumTypeXattr], shown[wire.ChecksumValueXattr] = sum[:1], sum[1:]
	}
	return shown
}
