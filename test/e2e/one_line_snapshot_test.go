package e2e_test

import (
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"fmt"
	"os"
	"strings"
	"testing"

	"goosefs/internal/proc"
	"goosefs/test/need"
)

// A list as docs/guides/snapshots.md describes it is mounted without a cluster. The mount keeps to it, and reads it anew at each start.
func TestOneLineSnapshot(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	storeList := func(id, text string) {
		var list bytes.Buffer
		w := gzip.NewWriter(&list)
		fmt.Fprintf(w, `{"goosefsSnapshot":1,"id":%q,"files":1,"bytes":3}
{"path":"","dir":true,"mode":493}
{"path":"file","size":3,"version":"e3:%x","mode":420}
`, id, md5.Sum([]byte(text)))
		must(t, w.Close())
		o.put(".goosefs-snapshots/v3.jsonl.gz", list.Bytes())
	}
	shows := func(want string) {
		t.Helper()
		o.expect(o.mounting("a", "--snapshot", "v3"), 0, "is mounted at")
		entries, err := os.ReadDir(o.path("a"))
		must(t, err)
		if got, err := os.ReadFile(o.path("a", "file")); string(got) != want || len(entries) != 1 {
			t.Errorf("the mount has %v, and its file %q, want %q: %v", entries, got, want, err)
		}
		o.expect(o.command("umount", "a"), 0, "")
	}
	o.expect(o.mounting("a", "--snapshot", "v3"), 1, "no list of a snapshot v3")
	storeList("first", "old")
	o.put("later", []byte("x"))
	shows("old")
	o.put("file", []byte("new"))
	shows("old") // from the cache
	storeList("second", "new")
	shows("new")
}

// A snapshot is made by a path in a read-only mount, which then shows nothing new but the list.
func TestOneLineMakesASnapshot(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	o.expect(o.mounting("a"), 0, "is mounted at")
	o.expect(o.command("snapshot", "create", "a", "v1"), 0, "--snapshot v1")
	if _, err := os.Stat(o.path("a", ".snapshots")); err == nil {
		t.Error("the mount shows the directory of snapshots")
	}
	o.expect(o.command("snapshot", "restore", "v1", "a"), 255, "is read-only")
	o.expect(o.command("umount", "a"), 0, "")
	o.expect(o.mounting("a", "--snapshot", "v1"), 0, "is mounted at")
	if got, err := os.ReadFile(o.path("a", "file")); string(got) != "old" {
		t.Errorf("the snapshot has %q, %v", got, err)
	}
	o.expect(o.command("umount", "a"), 0, "")
}

// Many small files are mounted as an image, which only root can enter, or else the mount says why not.
func TestOneLineSnapshotAsImage(t *testing.T) {
	t.Parallel()
	need.Root(t)
	o := newOneLine(t)
	var list bytes.Buffer
	w := gzip.NewWriter(&list)
	fmt.Fprintf(w, `{"goosefsSnapshot":1,"id":"many","files":1000,"bytes":3}
{"path":"","dir":true,"mode":493}
{"path":"file","size":3,"version":"e3:%x","mode":420}
`, md5.Sum([]byte("old")))
	for i := range 999 {
		fmt.Fprintf(w, `{"path":"%d","mode":420}`+"\n", i)
	}
	must(t, w.Close())
	o.put(".goosefs-snapshot-v.jsonl.gz", list.Bytes())
	for option, wanted := range map[string]bool{"ro": true, "no_image": false} {
		said, err := o.mounting("a", "--snapshot", "v", "-o", option).CombinedOutput()
		must(t, err)
		at, _, err := proc.MountAt(o.path("a"))
		must(t, err)
		root, err := os.Stat(o.path("a"))
		must(t, err)
		image, able := at.Type == "erofs", !strings.Contains(string(said), "cannot be mounted: the kernel")
		if got, err := os.ReadFile(o.path("a", "file")); string(got) != "old" || image != (wanted && able) || image && root.Mode().Perm() != 0o700 {
			t.Errorf("-o %s: %s with %v has %q, %v: %s", option, at.Type, root.Mode(), got, err, said)
		}
		o.expect(o.command("umount", "a"), 0, "")
	}
}
