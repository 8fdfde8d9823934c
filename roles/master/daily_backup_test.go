package master

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/host"
)

func TestDailyBackups(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for after, want := range map[time.Duration]time.Time{
		5 * time.Hour:  time.Date(2026, 3, 2, 5, 0, 0, 0, time.UTC),
		12 * time.Hour: time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC),
		23 * time.Hour: time.Date(2026, 3, 1, 23, 0, 0, 0, time.UTC),
	} {
		if got := nextDaily(noon, after); !got.Equal(want) {
			t.Errorf("at %v after noon: %v", after, got)
		}
	}
	dir := filepath.Join(t.TempDir(), "backups[1]")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"goosefs-backup-2026-03-01-1772366400000.gz", "goosefs-backup-2026-03-02-1772452800000.gz", "goosefs-backup-2026-03-03-1772539200000.gz", "mine.gz"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := retain(dir, 2); err != nil {
		t.Fatal(err)
	}
	left, err := host.FindIn(dir, "*")
	if err != nil || len(left) != 3 || strings.Contains(strings.Join(left, " "), "2026-03-01") {
		t.Errorf("left: %v %v", left, err)
	}
}
