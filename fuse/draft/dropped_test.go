package draft

import (
	"os"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
)

// takeOver starts a process of a mount in a folder, and returns what it reports to its first leader.
func takeOver(t *testing.T, dir string) (*Files, []*clusterpb.DroppedWrite) {
	t.Helper()
	x := New(nil, Options{})
	x.UseSession(new(client.FS).NewSession(1, nil))
	if err := x.Resume(dir, map[int64]bool{1: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.journal.close() })
	var first clusterpb.SessionReport
	x.ledger().Connect(&first)
	return x, first.GetDropped()
}

func TestTakeoverReportsADraftThatItCannotOpen(t *testing.T) {
	dir := t.TempDir()
	x, _ := takeOver(t, dir)
	f := x.Open(client.Info{ID: 1, Path: "/f", BlockSize: 1 << 20})
	if _, err := f.WriteAt([]byte("bytes"), 0); err != nil {
		t.Fatal(err)
	}
	names, err := listData(dir)
	if err != nil || len(names[1]) != 1 || os.Remove(names[1][0]) != nil {
		t.Fatalf("the draft has the files %v; %v", names, err)
	}
	for process := range 2 { // the second has it from the first
		_, reports := takeOver(t, dir)
		if len(reports) != 1 {
			t.Fatalf("process %d reports %v", process, reports)
		}
		r := reports[0]
		if r.GetNumber() != 1 || string(r.GetPath()) != "/f" || r.GetBytes() != 5 || !strings.Contains(r.GetReason(), "cannot take over") {
			t.Errorf("process %d reports %v", process, r)
		}
	}
}
