package fuse

import (
	"os"
	"testing"
)

func TestDraftsInTMPDIRAreStillFound(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	if err := os.Mkdir(tmp+"/left", 0o700); err != nil {
		t.Fatal(err)
	}
	m := &view{Mounted: &Mounted{opts: Options{DraftDir: "/cache"}}}
	if left, fresh := m.draftDir("left"), m.draftDir("new"); left != tmp+"/left" || fresh != "/cache/new" {
		t.Errorf("the drafts are in %s and %s", left, fresh)
	}
}
