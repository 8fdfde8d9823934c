package fuse

import "testing"

func TestDefaultOwner(t *testing.T) {
	const user, group = 4242, 4343
	for _, c := range []struct {
		options, name string
		uid, gid      uint32
	}{
		{"allow_other", "no-such-name", 0, 0},
		{"default_owner,allow_other", "no-such-name", user, group},
		{"default_owner,allow_other", "4242", user, group},
		{"default_owner,allow_other", "root", 0, 0},
		{"default_owner", "7", user, 7},
		{"default_owner,uid=5,gid=6", "7", 5, 6},
	} {
		opts, _, err := Options{UID: -1, GID: -1}.with([]string{c.options})
		if uid, gid := ownersFor(opts, user, group).ids(c.name, c.name); err != nil || uid != c.uid || gid != c.gid {
			t.Errorf("%v: shown as %d:%d: %v", c, uid, gid, err)
		}
	}
	for _, mounter := range []int{0, user} {
		o := ownersFor(Options{UID: -1, GID: -1, DefaultOwner: true, AllowOther: true}, mounter, group)
		for _, id := range []uint32{0, user, group} {
			if uid, gid := o.ids(o.names(id, id)); uid != id || gid != id {
				t.Errorf("in a mount of user %d, chown to %d shows %d:%d", mounter, id, uid, gid)
			}
		}
	}
}

func TestWriterGroups(t *testing.T) {
	for _, c := range []struct {
		name              string
		groups            []uint32
		mode, gid         uint32
		wantMode, wantGID uint32
	}{
		{"no groups", nil, 0o755, 1000, 0o755, 1000},
		{"a folder", []uint32{2000}, 0o755, 1000, 0o775, 2000},
		{"a file", []uint32{2000}, 0o644, 1000, 0o664, 2000},
		{"a file that its owner may not write", []uint32{2000}, 0o444, 1000, 0o444, 2000},
		{"a private file", []uint32{2000}, 0o600, 2000, 0o600, 2000},
		{"a file of the group", []uint32{2000, 3000}, 0o640, 2000, 0o660, 2000},
		{"a file of another group", []uint32{2000}, 0o640, 42, 0o640, 42},
		{"another group keeps its rights", []uint32{2000}, 0o2775, 42, 0o2777, 42},
		{"two groups", []uint32{2000, 3000}, 0o755, 1000, 0o777, 1000},
	} {
		var w writerGroups
		w.refresh(func() []uint32 { return c.groups })
		if mode, gid := w.show(c.mode, c.gid); mode != c.wantMode || gid != c.wantGID {
			t.Errorf("%s: %o of group %d", c.name, mode, gid)
		}
	}
}
