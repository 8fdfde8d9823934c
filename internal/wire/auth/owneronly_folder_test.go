package auth

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestRestrict(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	for name, c := range map[string]struct {
		mode    fs.FileMode // of the folder before; 0: there is none
		entries []string
		want    string // the modes of the folder and of logs in it
	}{
		"new":                 {want: "700 0"},
		"of an earlier start": {0o755, []string{"logs", "journal"}, "700 755"},
		"with other things":   {0o755, []string{"logs", "thesis"}, "755 700"},
		"for everybody":       {0o777 | fs.ModeSticky, nil, "777 700"},
	} {
		f := OwnerFolder{Dir: filepath.Join(t.TempDir(), "state"), Readable: []string{"logs"}, Rest: []string{"journal"}}
		if c.mode != 0 {
			must(t, os.Mkdir(f.Dir, 0o755))
			must(t, os.Chmod(f.Dir, c.mode))
		}
		for _, e := range c.entries {
			must(t, os.Mkdir(filepath.Join(f.Dir, e), 0o755))
		}
		logs := filepath.Join(f.Dir, "logs")
		must(t, f.Restrict(true))
		if got := fmt.Sprintf("%o %o", modeOf(f.Dir), modeOf(logs)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		must(t, f.Restrict(false))
		if modeOf(f.Dir) == 0o700 || modeOf(logs) == 0o700 {
			t.Errorf("%s: it stays closed", name)
		}
	}
}

func TestRestrictChangesNothingElse(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	must(t, os.Chmod(elsewhere, 0o755))
	must(t, os.Symlink(elsewhere, filepath.Join(dir, "logs")))
	must(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o644))
	must(t, OwnerFolder{Dir: dir, Readable: []string{"logs"}}.Restrict(true))
	if modeOf(elsewhere) != 0o755 {
		t.Error("a link was followed")
	}
	for _, f := range []OwnerFolder{{Dir: filepath.Join(dir, "file")}, {Dir: dir, Readable: []string{"file"}}} {
		if err := f.Restrict(true); err == nil {
			t.Errorf("%+v: a file was taken for a folder", f)
		}
	}
}

func modeOf(path string) fs.FileMode {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Mode().Perm()
}
