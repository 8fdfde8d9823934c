package wire

import (
	"errors"
	"os"
	"strings"
	"testing"

	"goosefs/internal/wire/clusterpb"
)

func TestParkedFolderIsReportedUntilAllItsReportsEnd(t *testing.T) {
	dir := t.TempDir()
	p := Parked{Folder: ParkedFolder(dir, "1"), Writes: []DroppedWrite{{Reason: "damage"}, {Path: "/root/d", Bytes: 3}}}
	if err := errors.Join(os.Mkdir(p.Folder, 0o700), p.Save()); err != nil {
		t.Fatal(err)
	}
	for ended := range 3 { // by each mount
		l, first := NewDroppedLedger(func() {}), &clusterpb.SessionReport{}
		for _, p := range append(Unaccepted(dir), Unaccepted(dir)...) {
			l.Report(p, "/root")
		}
		if l.Connect(first); len(first.Dropped) != 2 || string(first.Dropped[0].Path) != "/root" {
			t.Fatalf("mount %d reports %v", ended, first.Dropped)
		}
		for _, r := range first.Dropped[:ended] {
			l.End([]uint64{r.Id})
		}
	}
	if _, err := os.Stat(p.Folder); err != nil || len(Unaccepted(dir)) > 0 {
		t.Errorf("unaccepted: %v; %v", Unaccepted(dir), err)
	}
}

func TestParkedFolderWithoutDetailsIsReported(t *testing.T) {
	dir := t.TempDir()
	folder := ParkedFolder(dir, "1")
	if err := errors.Join(os.Mkdir(folder, 0o700), os.WriteFile(folder+"/"+reportFile, []byte(`{"Writes":[`), 0o600)); err != nil {
		t.Fatal(err)
	}
	if all := Unaccepted(dir); len(all) != 1 || !strings.Contains(all[0].Error(), folder) {
		t.Errorf("unaccepted: %v", all)
	}
}
