package snapshots

import (
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

func TestRestoreRefusesSlips(t *testing.T) {
	s, _, _ := overFolder(t, rolestest.Options{})
	s.says(0, "snapshot create /m/d v")
	for typed, meant := range map[string]string{"/m/e/a": "/m/d/a", "/m/b": "/m/d/sub/b", "/m/e/sub": "/m/d/sub", "/m": "/m/d", "/": "/m/d"} {
		s.says(255, "snapshot restore --overwrite v "+typed, "Did you mean "+meant+"?")
	}
	s.says(0, "snapshot restore --to /m/a v /m/d")
	s.has("/m", files{"d/a": "one", "d/sub/b": "two", "a/a": "one", "a/sub/b": "two"})
}

func TestRollBack(t *testing.T) {
	s, put, _ := overFolder(t, rolestest.Options{})
	s.says(0, "fs setfacl -m user:alice:r-x,default:user:alice:r-x /m/d/sub")
	rights := func() string { return s.says(0, "fs getfacl /m/d/sub") + s.says(0, "fs getfacl /m/d/sub/b") }
	before := rights()
	s.says(0, "snapshot create --pin /m/d v")
	put("d/a", "bad")
	put("d/new/c", "bad")
	put("d/.goosefs-snapshot-other.jsonl.gz", "list")
	s.says(0, "fs mount /m/d/inner "+t.TempDir())
	must(t, s.write("/m/d/inner/x", "x", client.AsyncThrough))
	s.says(0, "fs setfacl -b /m/d/sub")
	s.says(0, "fs setfacl -m user:bob:r-- /m/d/sub/b")
	s.says(0, "fs chown bob /m/d/sub/b")

	want := files{"a": "bad", "sub/b": "two", "new/c": "bad", "inner/x": "x", ".goosefs-snapshot-other.jsonl.gz": "list"}
	s.says(0, "snapshot restore --dry-run --overwrite --delete v /m/d", "would restore /m/d/a\n", "would delete /m/d/new/c\n", "Would restore 2 file(s)")
	s.says(255, "snapshot restore --delete v /m/d", "/m/d/a is another version", "stays /m/d/new/c\n")
	s.has("/m/d", want)
	s.says(0, "snapshot restore --overwrite --delete v /m/d", "Deleted 1 file(s)")
	want["a"] = "one"
	delete(want, "new/c")
	s.has("/m/d", want)
	if after := rights(); after != before {
		t.Errorf("the rights were\n%s\nand are\n%s", before, after)
	}
}
