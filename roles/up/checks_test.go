package up

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/manifest"
	"goosefs/test/program"
)

// In the folder of the dataset `goosefs up` refuses its own defaults, and leaves nothing there.
func TestUpInsideOfItsDataset(t *testing.T) {
	data := t.TempDir()
	t.Chdir(data)
	o := fakeOptions(t.TempDir(), &program.Output{})
	o.Dir, o.Files = defaultDir, []string{"-"}
	o.Stdin = strings.NewReader(strings.Replace(seedDataset, "https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/", "file://"+data, 1) + "---\n" + seedRuntime)
	err := run(t.Context(), o)
	if want := "state and cache in " + filepath.Join(data, defaultDir) + " would be part of the dataset " + data + "; write --dir with a folder outside of it"; err == nil || err.Error() != want || exitCode(err) != exitUsage {
		t.Errorf("got  %v\nwant %s", err, want)
	}
	if left, err := os.ReadDir(data); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestCheckInside(t *testing.T) {
	dir := t.TempDir()
	data, other := filepath.Join(dir, "data"), filepath.Join(dir, "data2")
	for _, d := range []string{filepath.Join(data, "deep"), other} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Join(data, "deep"), filepath.Join(other, "link")); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		dir, mount, uri, want string
	}{
		{other + "/c", other + "/mnt", "file://" + data, ""},
		{other + "/c", data + "/deep/none/yet", "local://" + data, "--mount"},
		{other + "/c", other + "/link/mnt", data, "--mount"},
		{data, other + "/mnt", "file://" + data + "/", "--dir"},
		{data + "/c", data + "/mnt", "https://example.org" + data, ""},
		{data + "/c", data + "/mnt", "file://" + dir + "/none", ""},
	} {
		err := checkInside(layout{Dir: test.dir, Mount: test.mount}, []manifest.Mount{{MountPoint: test.uri}})
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), "write "+test.want+" ") {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
