package metastore

import (
	"maps"
	"slices"

	"goosefs/metastore/metapb"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// The records that every command writes are encoded and decoded here, field by
// field, as package proto would do it but five times as fast. A test compares.

// These are behind the fields of what is rare.
const (
	copyOfField     = 23
	changeTimeField = 25
	numberField     = 26
	contentField    = 37
	withheldField   = 38
	statusTimeField = 40
	lastField       = statusTimeField
)

// encodeInode is metapb.InodeRecord.
func encodeInode(n *Inode) []byte {
	if n.rare() {
		return marshal(inodeRecord(n))
	}
	return appendInode(make([]byte, 0, inodeRoom(n)), n)
}

// inodeRoom is enough for an inode that is not rare.
func inodeRoom(n *Inode) int { return 108 + len(n.Owner) + len(n.Group) + len(n.Version) }

func appendInode(b []byte, n *Inode) []byte {
	b = appendInt(b, 1, containerOf(n.ID))
	b = appendBool(b, 2, n.Dir)
	b = appendInt(b, 3, n.Length)
	b = appendInt(b, 4, n.BlockSize)
	b = appendInt(b, 5, int64(n.Mode))
	b = appendText(b, 6, n.Owner)
	b = appendText(b, 7, n.Group)
	b = appendInt(b, 8, n.CreateTime)
	b = appendInt(b, 9, n.ModTime)
	b = appendInt(b, 10, n.AccessTime)
	b = appendBool(b, 11, n.Completed)
	b = appendInt(b, 12, int64(n.Persistence))
	b = appendText(b, 13, n.Version)
	b = appendBool(b, 14, n.Weak)
	b = appendInt(b, 15, n.MountID)
	b = appendBool(b, 16, n.ChildrenLoaded)
	b = appendInt(b, 17, n.SyncTime)
	b = appendInt(b, 18, n.Children)
	b = appendInt(b, copyOfField, n.CopyOf)
	b = appendInt(b, changeTimeField, n.ChangeTime)
	b = appendInt(b, numberField, containerOf(n.Number))
	b = appendInt(b, 27, n.Revision)
	b = appendInt(b, 28, n.Edited)
	b = appendInt(b, 29, n.Emptied)
	b = appendInt(b, 30, n.Rewritten)
	b = appendBool(b, 31, n.Patched)
	b = appendBool(b, 32, n.Linked)
	b = appendInt(b, 33, n.ModNanos)
	b = appendInt(b, 34, n.AccessNanos)
	b = appendInt(b, 35, n.Described)
	b = appendInt(b, 36, int64(n.Origin))
	b = appendInt(b, contentField, containerOf(n.Content))
	b = appendBool(b, withheldField, n.Withheld)
	return appendInt(b, statusTimeField, n.StatusTime)
}

// encodeOp is metapb.OpRecord of an operation that succeeded.
func encodeOp(kind string, r *Result) []byte {
	if len(r.Removed) > 0 || r.Mount.ID != 0 || r.Inode.ID == 0 || r.Inode.rare() {
		return marshal(&metapb.OpRecord{Kind: kind, Result: resultRecord(r)})
	}
	n := &r.Inode
	inode := appendInode(make([]byte, 0, inodeRoom(n)), n)
	result := make([]byte, 0, len(inode)+len(n.Name)+len(r.Path)+64)
	result = appendInt(result, 1, n.ParentID)
	result = appendText(result, 2, n.Name)
	result = appendPart(result, 3, inode)
	result = appendText(result, 4, r.Path)
	result = appendInt(result, 7, r.Changed)
	result = appendBool(result, 8, r.Unreaped)
	b := make([]byte, 0, len(result)+len(kind)+16)
	b = appendText(b, 2, kind)
	return appendPart(b, 3, result)
}

// Zero values are not written: no record tells them from absent ones.

func appendInt(b []byte, field protowire.Number, v int64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), uint64(v))
}

func appendBool(b []byte, field protowire.Number, v bool) []byte {
	if !v {
		return b
	}
	return append(protowire.AppendTag(b, field, protowire.VarintType), 1)
}

func appendText(b []byte, field protowire.Number, v string) []byte {
	if v == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), v)
}

func appendPart(b []byte, field protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), v)
}

// decodeInode is the inverse of encodeInode. like, if not nil, is an inode that
// probably has the same owner and group: they are shared with it.
func decodeInode(parent int64, name string, raw []byte, like *Inode) *Inode {
	n := new(Inode)
	n.decode(parent, name, raw, like)
	return n
}

// decode makes n what decodeInode returns.
func (n *Inode) decode(parent int64, name string, raw []byte, like *Inode) {
	*n = Inode{ParentID: parent, Name: name}
	if like == nil {
		like = n
	}
	if !n.decodeFields(raw, like) {
		*n = *decodeSlowly(parent, name, raw)
	}
}

func (n *Inode) decodeFields(b []byte, like *Inode) bool {
	for len(b) > 0 {
		field, kind, size := protowire.ConsumeTag(b)
		if size < 0 || field > lastField || field > 18 && field < changeTimeField && field != copyOfField {
			return false
		}
		b = b[size:]
		switch kind {
		case protowire.VarintType:
			v, size := protowire.ConsumeVarint(b)
			if size < 0 || !n.setNumber(field, v) {
				return false
			}
			b = b[size:]
		case protowire.BytesType:
			v, size := protowire.ConsumeBytes(b)
			if size < 0 || !n.setText(field, v, like) {
				return false
			}
			b = b[size:]
		default:
			return false
		}
	}
	return true
}

// decodeSlowly decodes what is rare, and panics if it is damaged.
func decodeSlowly(parent int64, name string, raw []byte) *Inode {
	var r metapb.InodeRecord
	unmarshal(raw, &r)
	return inodeOf(parent, name, &r)
}

func (n *Inode) setNumber(field protowire.Number, v uint64) bool {
	switch field {
	case 1:
		n.ID = idOf(int64(v))
	case 2:
		n.Dir = v != 0
	case 3:
		n.Length = int64(v)
	case 4:
		n.BlockSize = int64(v)
	case 5:
		n.Mode = uint32(v)
	case 8:
		n.CreateTime = int64(v)
	case 9:
		n.ModTime = int64(v)
	case 10:
		n.AccessTime = int64(v)
	case 11:
		n.Completed = v != 0
	case 12:
		n.Persistence = Persistence(v)
	case 14:
		n.Weak = v != 0
	case 15:
		n.MountID = int64(v)
	case 16:
		n.ChildrenLoaded = v != 0
	case 17:
		n.SyncTime = int64(v)
	case 18:
		n.Children = int64(v)
	case changeTimeField:
		n.ChangeTime = int64(v)
	case copyOfField:
		n.CopyOf = int64(v)
	case numberField:
		n.Number = numberOf(int64(v))
	case 27:
		n.Revision = int64(v)
	case 28:
		n.Edited = int64(v)
	case 29:
		n.Emptied = int64(v)
	case 30:
		n.Rewritten = int64(v)
	case 31:
		n.Patched = v != 0
	case 32:
		n.Linked = v != 0
	case 33:
		n.ModNanos = int64(v)
	case 34:
		n.AccessNanos = int64(v)
	case 35:
		n.Described = int64(v)
	case 36:
		n.Origin = Origin(v)
	case contentField:
		n.Content = numberOf(int64(v))
	case withheldField:
		n.Withheld = v != 0
	case statusTimeField:
		n.StatusTime = int64(v)
	default:
		return false
	}
	return true
}

func (n *Inode) setText(field protowire.Number, v []byte, like *Inode) bool {
	switch field {
	case 6:
		n.Owner = shared(v, like.Owner)
	case 7:
		n.Group = shared(v, like.Group)
	case 13:
		n.Version = string(v)
	default:
		return false
	}
	return true
}

func shared(v []byte, like string) string {
	if string(v) == like {
		return like
	}
	return string(v)
}

// marshal encodes a record. The same record has the same bytes on every member
// (lists are used where a map would lose its order).
func marshal(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(&Damage{What: "a record that cannot be encoded", Err: err})
	}
	return b
}

// unmarshal decodes a record of the database, which wrote it itself.
func unmarshal(b []byte, m proto.Message) {
	if err := proto.Unmarshal(b, m); err != nil {
		panic(&Damage{What: string(m.ProtoReflect().Descriptor().Name()), Err: err})
	}
}

func inodeRecord(n *Inode) *metapb.InodeRecord {
	return &metapb.InodeRecord{
		Container: containerOf(n.ID), Dir: n.Dir,
		Length: n.Length, BlockSize: n.BlockSize,
		Mode: n.Mode, Owner: n.Owner, Group: n.Group,
		CreateTime: n.CreateTime, ModTime: n.ModTime, AccessTime: n.AccessTime, ChangeTime: n.ChangeTime, StatusTime: n.StatusTime,
		Completed: n.Completed, Persistence: metapb.Persistence(n.Persistence),
		ObjectVersion: n.Version, Weak: n.Weak, MountId: n.MountID,
		ChildrenLoaded: n.ChildrenLoaded, SyncTime: n.SyncTime, Children: n.Children,
		Xattr: pairs(n.Xattr), Symlink: n.Symlink,
		Acl: aclRecords(n.ACL), DefaultAcl: aclRecords(n.DefaultACL), CopyOf: n.CopyOf, Outdated: n.Outdated,
		Number: containerOf(n.Number), Revision: n.Revision, Edited: n.Edited, Emptied: n.Emptied, Rewritten: n.Rewritten,
		Patched: n.Patched, Linked: n.Linked, ModNanos: n.ModNanos, AccessNanos: n.AccessNanos, Described: n.Described, Origin: uint32(n.Origin),
		Content: containerOf(n.Content), Withheld: n.Withheld, FollowedLink: n.FollowedLink, Edit: uint32(n.Edit),
	}
}

func inodeOf(parent int64, name string, r *metapb.InodeRecord) *Inode {
	return &Inode{
		ID: idOf(r.Container), ParentID: parent, Name: name, Dir: r.Dir,
		Length: r.Length, BlockSize: r.BlockSize,
		Mode: r.Mode, Owner: r.Owner, Group: r.Group,
		CreateTime: r.CreateTime, ModTime: r.ModTime, AccessTime: r.AccessTime, ChangeTime: r.ChangeTime, StatusTime: r.StatusTime,
		Completed: r.Completed, Persistence: Persistence(r.Persistence),
		Version: r.ObjectVersion, Weak: r.Weak, MountID: r.MountId,
		ChildrenLoaded: r.ChildrenLoaded, SyncTime: r.SyncTime, Children: r.Children,
		Xattr: xattrOf(r.Xattr), Symlink: r.Symlink, ACL: aclOf(r.Acl), DefaultACL: aclOf(r.DefaultAcl), CopyOf: r.CopyOf, Outdated: r.Outdated,
		Number: numberOf(r.Number), History: History{r.Revision, r.Edited, r.Emptied, r.Rewritten},
		Patched: r.Patched, Linked: r.Linked, ModNanos: r.ModNanos, AccessNanos: r.AccessNanos, Described: r.Described, Origin: Origin(r.Origin),
		Content: numberOf(r.Content), Withheld: r.Withheld, FollowedLink: r.FollowedLink, Edit: Edit(r.Edit),
	}
}

func mountRecord(m Mount) *metapb.MountRecord {
	return &metapb.MountRecord{
		Id: m.ID, Path: m.Path, Ufs: m.UFS, ReadOnly: m.ReadOnly, Shared: m.Shared,
		Options: optionPairs(m.Options), Secrets: m.Secrets,
		WritePolicy: metapb.WritePolicy(m.Policy.Write), ReadPolicy: metapb.ReadPolicy(m.Policy.Read),
		TtlMs: m.Policy.TTL, TtlAction: metapb.TTLAction(m.Policy.Action), FreedUntil: m.Policy.FreedUntil,
		Intents: intentRecords(m.Intents), Followed: m.Followed,
	}
}

func mountOf(r *metapb.MountRecord) Mount {
	return Mount{
		ID: r.Id, Path: r.Path, UFS: r.Ufs, ReadOnly: r.ReadOnly, Shared: r.Shared,
		Options: optionsOf(r.Options), Secrets: r.Secrets,
		Policy: Policy{
			Write: WritePolicy(r.WritePolicy), Read: ReadPolicy(r.ReadPolicy),
			TTL: r.TtlMs, Action: TTLAction(r.TtlAction), FreedUntil: r.FreedUntil,
		},
		Intents: intentsOf(r.Intents), Followed: r.Followed,
	}
}

func pairs(m map[string][]byte) []*metapb.Pair {
	var list []*metapb.Pair
	for _, name := range slices.Sorted(maps.Keys(m)) {
		list = append(list, &metapb.Pair{Name: name, Value: m[name]})
	}
	return list
}

func xattrOf(list []*metapb.Pair) map[string][]byte {
	if len(list) == 0 {
		return nil
	}
	m := make(map[string][]byte, len(list))
	for _, p := range list {
		m[p.Name] = p.Value
	}
	return m
}

func optionPairs(m map[string]string) []*metapb.Pair {
	var list []*metapb.Pair
	for _, name := range slices.Sorted(maps.Keys(m)) {
		list = append(list, &metapb.Pair{Name: name, Value: []byte(m[name])})
	}
	return list
}

func optionsOf(list []*metapb.Pair) map[string]string {
	m := make(map[string]string, len(list))
	for _, p := range list {
		m[p.Name] = string(p.Value)
	}
	return m
}
