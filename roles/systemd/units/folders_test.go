package units

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/test/need"
)

func TestPrepareGivesOnlyWhatIsOurs(t *testing.T) {
	need.Root(t)
	dir, o := t.TempDir(), Owner{4321, 4321}
	for _, name := range strings.Fields("used/goosefs-worker.json used/blocks/00/1 used/notes other/notes secret") {
		path := filepath.Join(dir, name)
		if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, nil, 0o600) != nil {
			t.Fatal("cannot write", path)
		}
	}
	if err := os.Symlink("../../secret", dir+"/used/blocks/link"); err != nil {
		t.Fatal(err)
	}
	c, _, err := conf.Load(conf.Input{Args: []string{"--dir=" + dir, "--tier=HDD:" + dir + "/used," + dir + "/other," + dir + "/new:1G"}, EtcDir: dir, Env: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	folders, _ := Folders(c, conf.RoleWorker)
	for _, f := range folders {
		if err := f.Prepare(o, false); err != nil {
			t.Fatal(err)
		}
	}
	for names, want := range map[string]int{"used used/goosefs-worker.json used/blocks/00/1 new worker": o.UID, "used/notes other other/notes secret": 0} {
		for name := range strings.FieldsSeq(names) {
			if info, err := os.Stat(filepath.Join(dir, name)); err != nil || OwnerOf(info) != want {
				t.Errorf("%s does not belong to %d: %v", name, want, err)
			}
		}
	}
}
