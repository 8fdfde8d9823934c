package fuse

import "testing"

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
