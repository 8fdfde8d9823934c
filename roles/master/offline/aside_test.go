package offline

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"goosefs/metastore"

	"github.com/gofrs/flock"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFinish(t *testing.T) {
	const x = ".aside-19700101T000000Z-c"
	for name, c := range map[string]struct {
		meta  string
		moves map[string]string
	}{
		"beside":            {"m", map[string]string{"j/log/1": "j" + x + "/log/1", "m/db": "m" + x + "/db", "j/BALLAST": "j/BALLAST"}},
		"no room beside":    {"m", map[string]string{"j" + x: "j" + x, "j/log/1": "j/j" + x + "/log/1", "m/db": "m" + x + "/db"}},
		"nested":            {"j/m", map[string]string{"j/log/1": "j" + x + "/log/1", "j/m/db": "j/m" + x + "/db"}},
		"after a crash":     {"m", map[string]string{"j" + x + "/log/1": "j" + x + "/log/1", "m/db": "m" + x + "/db"}},
		"for a second time": {"m", map[string]string{"m/m.aside-old/db": "m/m.aside-old/db", "m/db": "m" + x + "/db"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			must(t, os.Mkdir("j", 0o700))
			for from := range c.moves {
				must(t, os.MkdirAll(filepath.Dir(from), 0o700))
				must(t, os.WriteFile(from, []byte(from), 0o600))
			}
			must(t, OrderAside("j", "c", time.Unix(0, 0)))
			running := flock.New("j/" + lockName)
			must(t, running.Lock())
			if _, err := FinishAside("j", c.meta); err == nil {
				t.Fatal("a journal in use was moved")
			}
			must(t, running.Close())
			for _, want := range []int{2, 0} {
				if kept, err := FinishAside("j", c.meta); err != nil || len(kept) != want {
					t.Fatalf("%v, %v; want %d folders", kept, err, want)
				}
			}
			for from, to := range c.moves {
				if text, err := os.ReadFile(to); string(text) != from {
					t.Errorf("%s: %q, %v", to, text, err)
				}
			}
		})
	}
}

func TestUnused(t *testing.T) {
	for name, c := range map[string]struct {
		command interface{ Encode() []byte }
		unused  bool
	}{
		"the master's root":   {metastore.SetAttribute{Path: "/", Owner: new("own"), Group: new("own")}, true},
		"the configured root": {metastore.AddMount{Path: "/", UFS: "mem://root"}, true},
		"another root":        {metastore.AddMount{Path: "/", UFS: "mem://other"}, false},
		"a mount":             {metastore.AddMount{Path: "/d", UFS: "mem://root"}, false},
		"a directory":         {metastore.CreateDirectory{Path: "/d"}, false},
		"chown":               {metastore.SetAttribute{Path: "/", Owner: new("ann")}, false},
		"chmod":               {metastore.SetAttribute{Path: "/", Mode: new(uint32(0o700))}, false},
	} {
		store, err := metastore.Open(t.TempDir(), metastore.Options{})
		must(t, err)
		result := store.Apply(1, [][]byte{c.command.Encode()})[0]
		if _, failed := result.(error); failed || Unused(store, "own", "mem://root") != c.unused {
			t.Errorf("%s: unused is not %t after %v", name, c.unused, result)
		}
		must(t, store.NoteAtRoot("setting", []byte("x")))
		if Unused(store, "own", "mem://root") {
			t.Errorf("%s: unused with a setting", name)
		}
		must(t, store.Close())
	}
}
