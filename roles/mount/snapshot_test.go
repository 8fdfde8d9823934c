package mount

import (
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/ufs/frozen"
)

func TestFindSnapshot(t *testing.T) {
	of := frozen.Snapshot{ID: "id", Tree: "/data/train"}
	mounts := []client.MountPoint{
		{Path: "/.snapshots/v3", UFS: of.URI(), Options: of.Options(), ReadOnly: true}, {Path: "/.frozen/v3@id"},
		{Path: "/.snapshots/v4", UFS: of.URI(), Options: of.Options(), ReadOnly: true}, {Path: "/.frozen/v4@earlier"},
		{Path: "/.snapshots/v5", UFS: of.URI(), Options: of.Options()},
	}
	for _, c := range []struct {
		name, dir string
		want      shownSnapshot
		says      string
	}{
		{name: "v3", want: shownSnapshot{"/.snapshots/v3", "/.frozen/v3@id"}},
		{name: "v3", dir: "/data/train/", want: shownSnapshot{"/.snapshots/v3", "/.frozen/v3@id"}},
		{name: "v3", dir: "/data/train/a", want: shownSnapshot{root: "/.snapshots/v3/a"}},
		{name: "v4", dir: "/", want: shownSnapshot{root: "/.snapshots/v4"}},
		{name: "v3", dir: "/data/training", says: "is not in that"},
		{name: "v5", says: "incomplete"},
		{name: "v6", says: "no snapshot v6"},
		{name: "..", says: "the name of a snapshot"},
	} {
		got, err := findSnapshot(mounts, c.name, c.dir)
		if c.says == "" && (err != nil || got != c.want) || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s, %q: %+v, %v", c.name, c.dir, got, err)
		}
	}
}

func TestWantsImage(t *testing.T) {
	for of, want := range map[frozen.Snapshot]bool{
		{Files: 1000, Bytes: 100 << 20}: true, {}: false, {Files: 999}: false, {Files: 1000, Bytes: 1 << 30}: false,
		{Files: 1000, Unversioned: 1}: false, {Files: 1 << 20}: false,
	} {
		if wantsImage(of, 10<<30) != want {
			t.Errorf("%+v: want %t", of, want)
		}
	}
}
