package e2e_test

import (
	"os"
	"testing"
)

// A job has gone on at another host, and comes back long before the refresh interval is over.
func TestOneLineRemountLooksAtTheSource(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	o.put("old/model", []byte("1"))
	o.put("kept/model", []byte("1"))
	o.expect(o.mounting("a", "--refresh", "1h"), 0, "is mounted")
	if _, err := os.ReadDir(o.path("a")); err != nil || !o.shows("a/file", "old") || !o.shows("a/old/model", "1") {
		t.Fatalf("the mount does not show the bucket: %v", err)
	}
	o.expect(o.command("umount", "a"), 0, "")

	o.expect(o.mounting("b", "--cache", "other", "-o", "rw"), 0, "is mounted")
	must(t, os.Rename(o.path("b", "old"), o.path("b", "new")))
	must(t, os.WriteFile(o.path("b", "file"), []byte("newer"), 0o644))
	o.expect(o.command("umount", "b"), 0, "")

	o.expect(o.mounting("a", "--refresh", "1h"), 0, "is mounted")
	if _, err := os.Stat(o.path("a", "old")); !os.IsNotExist(err) {
		t.Errorf("the directory that is gone: %v", err)
	}
	if !o.shows("a/file", "newer") || !o.shows("a/new/model", "1") || !o.shows("a/kept/model", "1") {
		t.Error("the new mount does not show the bucket as it is")
	}
}
