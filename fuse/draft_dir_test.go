package fuse

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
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

func TestDraftsOutliveARebootByDefault(t *testing.T) {
	t.Setenv("TMPDIR", "")
	m := &view{Mounted: &Mounted{}}
	if dir := m.draftDir("goosefs-test-new"); dir != "/var/tmp/goosefs-test-new" {
		t.Errorf("the drafts are in %s", dir)
	}
}

// The holder of the mount then starts the previous program again.
func TestTakeoverOfAnOldDraftFails(t *testing.T) {
	memory, err := newKept()
	if err != nil {
		t.Fatal(err)
	}
	m, err := newMounted(newMemTree(), attachment{}, Options{ReadOnly: true, Root: "/", DraftDir: t.TempDir(), Log: logTo(io.Discard)}, memory)
	if err != nil {
		t.Fatal(err)
	}
	defer m.forgetAll()
	v := m.view()
	m.outlives, v.changes = true, &changes{files: draft.New(nil, draft.Options{})}
	defer func() { v.changes = nil }() // they have no queue to be closed
	name, _, err := v.draftDirName()
	if err != nil {
		t.Fatal(err)
	}
	const number = 5 << 24
	m.nodes.place(rootIno, "f", v.inodes.identity(number), syscall.S_IFREG)
	journal := fmt.Sprintf(`{"File":%d,"Now":{"Published":{"Path":"/f"},"Dirty":true}}`+"\n", number)
	if err := errors.Join(os.Mkdir(v.draftDir(name), 0o700), os.WriteFile(v.draftDir(name)+"/journal", []byte(journal), 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := v.takeOver(t.Context()); !errors.Is(err, draft.ErrOldDraft) {
		t.Errorf("got %v", err)
	}
}
