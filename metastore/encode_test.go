package metastore

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"goosefs/metastore/metapb"

	"pgregory.net/rapid"
)

// someInode draws an inode with any values, zero more often than not.
func someInode() *rapid.Generator[*Inode] {
	number := rapid.OneOf(rapid.Just(int64(0)), rapid.Int64(), rapid.Int64Range(0, 1<<40))
	text := rapid.OneOf(rapid.Just(""), rapid.String(), rapid.Just("\xff not UTF-8"))
	return rapid.Custom(func(t *rapid.T) *Inode {
		n := &Inode{
			ID: idOf(rapid.Int64Range(1, math.MaxInt64>>containerShift).Draw(t, "container")), ParentID: number.Draw(t, "parent"), Name: text.Draw(t, "name"),
			Dir: rapid.Bool().Draw(t, "dir"), Length: number.Draw(t, "length"), BlockSize: number.Draw(t, "blockSize"),
			Mode: rapid.Uint32().Draw(t, "mode"), Owner: text.Draw(t, "owner"), Group: text.Draw(t, "group"),
			CreateTime: number.Draw(t, "createTime"), ModTime: number.Draw(t, "modTime"), AccessTime: number.Draw(t, "accessTime"),
			Completed: rapid.Bool().Draw(t, "completed"), Persistence: Persistence(rapid.IntRange(0, 3).Draw(t, "persistence")),
			Version: text.Draw(t, "version"), Weak: rapid.Bool().Draw(t, "weak"), MountID: number.Draw(t, "mount"),
			StatusTime: number.Draw(t, "statusTime"), ChildrenLoaded: rapid.Bool().Draw(t, "loaded"), SyncTime: number.Draw(t, "syncTime"), Children: number.Draw(t, "children"), CopyOf: number.Draw(t, "copyOf"), Outdated: text.Draw(t, "outdated"),
		}
		if rapid.IntRange(0, 9).Draw(t, "attributes") == 0 {
			n.Xattr = map[string][]byte{"user.a": []byte("1"), "user.b": {}}
		}
		if rapid.IntRange(0, 9).Draw(t, "list") == 0 {
			n.ACL = []ACLEntry{{Kind: ACLNamedUser, Name: "u\xff", Rights: rapid.Uint32().Draw(t, "rights")}, {Kind: ACLOwningGroup}}
			n.DefaultACL = []ACLEntry{{Kind: ACLOther, Default: true}}
		}
		if rapid.IntRange(0, 9).Draw(t, "link") == 0 {
			n.Symlink = rapid.OneOf(rapid.Just("../to\xff"), rapid.String()).Draw(t, "target")
		}
		return n
	})
}

// TestEncodeInode: what is encoded by hand is what package proto makes of it, and
// is understood by both.
func TestEncodeInode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := someInode().Draw(t, "inode")
		raw := encodeInode(n)
		if want := marshal(inodeRecord(n)); !bytes.Equal(raw, want) {
			t.Fatalf("%+v is\n%x, package proto says\n%x", n, raw, want)
		}
		like := &Inode{Owner: n.Owner, Group: "other"}
		for _, like := range []*Inode{nil, like} {
			if got := decodeInode(n.ParentID, n.Name, raw, like); !reflect.DeepEqual(got, decodeSlowly(n.ParentID, n.Name, raw)) {
				t.Fatalf("%x is\n%+v, package proto says\n%+v", raw, got, decodeSlowly(n.ParentID, n.Name, raw))
			}
		}
	})
}

func TestEncodeOp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := &Result{
			Inode: *someInode().Draw(t, "inode"), Path: rapid.String().Draw(t, "path"),
			Changed: rapid.Int64Range(0, 3).Draw(t, "changed"), Unreaped: rapid.Bool().Draw(t, "unreaped"),
		}
		switch rapid.IntRange(0, 5).Draw(t, "kind") {
		case 0:
			r.Removed = []int64{idOf(3), idOf(9)}
		case 1:
			r.Mount = Mount{ID: 3, Path: "/m", Options: map[string]string{"a": "b"}}
		case 2:
			r.Inode = Inode{}
		}
		raw := encodeOp("create", r)
		if want := marshal(&metapb.OpRecord{Kind: "create", Result: resultRecord(r)}); !bytes.Equal(raw, want) {
			t.Fatalf("%+v is\n%x, package proto says\n%x", r, raw, want)
		}
	})
}

// TestDecodeDamaged: a record that package proto refuses is refused.
func TestDecodeDamaged(t *testing.T) {
	good := encodeInode(&Inode{ID: RootID, Owner: "alice", Length: 1 << 40})
	for name, raw := range map[string][]byte{
		"cut":          good[:len(good)-1],
		"cut in a tag": {0x80},
		"a cut text":   {6<<3 | 2, 9, 'a'},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if _, ok := recover().(*Damage); !ok {
					t.Error("it was read")
				}
			}()
			decodeInode(1, "x", raw, nil)
		})
	}
	// A field of a later version is skipped, as package proto does.
	if n := decodeInode(1, "x", append(good, 0x98, 0x06, 1, 3<<3|5, 0, 0, 0, 0), nil); n.Owner != "alice" || n.Length != 1<<40 {
		t.Errorf("%+v", n)
	}
}
