package mount

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/proc"
)

func TestMergePairsMountsWithFolders(t *testing.T) {
	table := []proc.Mount{
		{Dev: "8:1", Point: "/", Type: "ext4", Source: "/dev/sda1"},
		{Dev: "0:1", Point: "/bind", Type: fuse.Type, Source: "s3://a"},
		{Dev: "0:1", Point: "/a", Type: fuse.Type, Source: "s3://a", ReadOnly: true},
		{Dev: "0:2", Point: "/cluster", Type: fuse.Type, Source: "goosefs-fuse"},
		{Dev: "0:3", Point: "/dead", Type: fuse.Type, Source: "s3://d"},
		{Dev: "0:4", Point: "/others", Type: fuse.Type, Source: "s3://o"},
		{Dev: "0:5", Point: "/container", Type: fuse.Type, Source: "s3://e"},
		{Dev: "0:6", Point: "/image", Type: "erofs", Source: fmt.Sprintf("/tmp/goosefs-frozen-%d-1/files/metadata", os.Getpid()), ReadOnly: true},
		{Dev: "0:7", Point: "/orphan", Type: "erofs", Source: "/tmp/goosefs-frozen-99999999-1/files/metadata", ReadOnly: true},
		{Dev: "0:8", Point: "/named", Type: fuse.Type, Source: "training data"},
		{Dev: "7:0", Point: "/foreign", Type: "erofs", Source: "/dev/loop0", ReadOnly: true},
	}
	folders := []candidate{
		{dir: "a", busy: true, Record: Record{Source: "s3://a", Point: "/a", Dev: "0:1", PID: 7}},
		{dir: "e", busy: true, Record: Record{Source: "s3://e", Point: "/e", Dev: "0:5", PID: 8}},
		{dir: "d", Record: Record{Source: "s3://d", Point: "/dead", Dev: "0:3", PID: 9}},
		{dir: "n", busy: true, Record: Record{Source: "s3://n", Point: "/named", Dev: "0:8", PID: 11}},
		{dir: "l", Record: Record{Source: "s3://l", Point: "/left", Dev: "0:4", PID: 10}},
	}
	want := []Mount{
		{Point: "/a", Source: "s3://a", ReadOnly: true, Mounted: true, Folder: "a", PID: 7},
		{Point: "/cluster", Source: "goosefs-fuse", Cluster: true, Mounted: true},
		{Point: "/dead", Source: "s3://d", Mounted: true, Folder: "d"},
		{Point: "/e", Source: "s3://e", Folder: "e", PID: 8},
		{Point: "/image", Source: "image", ReadOnly: true, Cluster: true, Mounted: true},
		{Point: "/left", Source: "s3://l", Folder: "l"},
		{Point: "/named", Source: "s3://n", Mounted: true, Folder: "n", PID: 11},
		{Point: "/others", Source: "s3://o", Mounted: true},
	}
	if got := merge(table, folders); !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// The kernel gives the device number of an ended mount to the next one, at times before the old process has recorded that it stops.
func TestMergeIgnoresReusedDeviceNumbers(t *testing.T) {
	table := []proc.Mount{
		{Dev: "0:1", Point: "/new", Type: fuse.Type, Source: "s3://new"},
		{Dev: "0:2", Point: "/cluster", Type: fuse.Type, Source: "goosefs-fuse"},
		{Dev: "0:3", Point: "/dead", Type: fuse.Type, Source: "s3://old"},
	}
	folders := []candidate{
		{dir: "old3", busy: true, here: true, Record: Record{Source: "s3://old", Point: "/old3", Dev: "0:3", PID: 6}},
		{dir: "old1", busy: true, Record: Record{Source: "s3://old", Point: "/old1", Dev: "0:1", PID: 7}},
		{dir: "old2", busy: true, Record: Record{Source: "s3://old", Point: "/old2", Dev: "0:2", PID: 8}},
		{dir: "new", busy: true, Record: Record{Source: "s3://new", Point: "/new", Dev: "0:1", PID: 9}},
	}
	want := []Mount{
		{Point: "/cluster", Source: "goosefs-fuse", Cluster: true, Mounted: true},
		{Point: "/dead", Source: "s3://old", Mounted: true},
		{Point: "/new", Source: "s3://new", Mounted: true, Folder: "new", PID: 9},
		{Point: "/old1", Source: "s3://old", Folder: "old1", PID: 7},
		{Point: "/old2", Source: "s3://old", Folder: "old2", PID: 8},
		{Point: "/old3", Source: "s3://old", Folder: "old3", PID: 6},
	}
	for range 2 {
		if got := merge(table, folders); !slices.Equal(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
		slices.Reverse(folders)
	}
}

func TestLocateFollowsLinksOnlyOnTheWay(t *testing.T) {
	top := proc.ResolvePoint(t.TempDir())
	must(t, os.MkdirAll(top+"/m/d", 0o755))
	for link, target := range map[string]string{"point": "m", "deep": "m/d", "m/latest": "d"} {
		must(t, os.Symlink(target, top+"/"+link))
	}
	table := []proc.Mount{
		{Point: "/", Type: "ext4"},
		{Point: top + "/m", Type: fuse.Type, Source: "s3://b"},
		{Point: top + "/m/tmp", Type: "tmpfs"},
		{Point: top + "/cluster", Type: fuse.Type, Source: "goosefs:///"},
	}
	t.Chdir(top + "/m/d")
	for path, want := range map[string]string{
		".": "/d", "../x*": "/x*", top + "/m": "/", top + "/point": "/", top + "/point/d": "/d", top + "/deep/f": "/d/f", top + "/m/latest": "/latest",
		top + "/deep": "", top + "/more": "", top + "/m/tmp/f": "", top + "/cluster/f": "", "/": "",
	} {
		if at, inner := locate(table, path); inner != want || (at.Point != "") != (want != "") {
			t.Errorf("%s is %q in %q, want %q", path, inner, at.Point, want)
		}
	}
}
