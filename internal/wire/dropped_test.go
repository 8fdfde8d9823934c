package wire

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"goosefs/internal/wire/clusterpb"
)

func firstReport(l *DroppedLedger) []*clusterpb.DroppedWrite {
	var first clusterpb.SessionReport
	l.Connect(&first)
	return first.GetDropped()
}

func TestLedgerKeepsTheLatestReports(t *testing.T) {
	l := NewDroppedLedger(nil)
	for number := range int64(MostDropReports + 1) {
		l.Drop(number+1, DroppedWrite{Number: number + 1, Bytes: 1, Reason: strings.Repeat("ä\n", MostDropReason)})
	}
	all := firstReport(l)
	if len(all) != MostDropReports || all[0].GetNumber() != 2 || len(all[0].GetReason()) > MostDropReason || strings.Contains(all[0].GetReason(), "\n") {
		t.Errorf("%d reports, the first is %v", len(all), all[0])
	}
}

// A report that was acknowledged between close and release does not come back, but the loss is logged.
func TestEndedReportStaysEnded(t *testing.T) {
	var log strings.Builder
	l, w := NewDroppedLedger(nil), DroppedWrite{Number: 1, Path: "/f", Bytes: 5}
	l.LogTo(slog.New(slog.NewTextHandler(&log, nil)))
	l.Fail(1, w)
	l.End([]uint64{firstReport(l)[0].GetId()})
	l.Fail(1, w)
	l.Drop(1, w)
	if left := firstReport(l); len(left) > 0 || !strings.Contains(log.String(), "path=/f bytes=5") {
		t.Errorf("the ledger has %v, and has logged %q", left, &log)
	}
}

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
