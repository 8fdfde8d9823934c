package wire

import (
	"log/slog"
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
