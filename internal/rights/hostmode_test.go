package rights

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestWithList(t *testing.T) {
	const user, owningGroup, group = 0x02, 0x04, 0x08
	for _, c := range []struct {
		what       string
		entries    [][2]uint16
		mode, want fs.FileMode
	}{
		{"no list", nil, 0o664, 0o664},
		{"a user is kept out", [][2]uint16{{user, 0}, {owningGroup, 4}}, 0o644, 0o600},
		{"a group is kept out", [][2]uint16{{owningGroup, 4}, {group, 0}}, 0o644, 0o640},
		{"a user may write, and the mask says so", [][2]uint16{{user, 6}, {owningGroup, 4}}, 0o664, 0o644},
		{"the mask takes from a user", [][2]uint16{{user, 7}, {owningGroup, 4}}, 0o745, 0o744},
	} {
		list := []byte{2, 0, 0, 0}
		for _, e := range c.entries {
			list = append(binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(list, e[0]), e[1]), 1, 0, 0, 0)
		}
		if got := withList(c.mode, list); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

func TestBehind(t *testing.T) {
	for _, c := range []struct{ dir, file, want fs.FileMode }{
		{0o755, 0o644, 0o644}, {0o711, 0o644, 0o644}, {0o750, 0o664, 0o660}, {0o705, 0o644, 0o600}, {0o700, 0o044, 0o400}, {0o755, 0, 0o400},
	} {
		top := t.TempDir()
		name := filepath.Join(top, "dir", "file")
		for _, err := range []error{os.Mkdir(filepath.Dir(name), 0o700), os.WriteFile(name, nil, 0o600), os.Chmod(name, c.file), os.Chmod(filepath.Dir(name), c.dir)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if got, owner := HostBehind(name, info, func(dir string) bool { return dir == top }); got != c.want || !owner {
			t.Errorf("%v in %v: %v, %v; want %v", c.file, c.dir, got, owner, c.want)
		}
	}
}
