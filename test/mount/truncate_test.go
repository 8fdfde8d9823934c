package mount

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"goosefs/test/rolestest"
)

// Rules of make write empty files anew, only for their times.
func TestTruncatingAnEmptyFileSetsItsTime(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	stamp, long := filepath.Join(writable(t, c), "stamp"), time.Now().Add(-time.Hour)
	for _, err := range []error{os.WriteFile(stamp, nil, 0o644), os.Chtimes(stamp, long, long), os.WriteFile(stamp, nil, 0o644)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	here, err := os.Stat(stamp)
	if err != nil {
		t.Fatal(err)
	}
	if elsewhere := stat(t, c.Client(), "/stamp").Modified; !here.ModTime().After(long.Add(time.Minute)) || !elsewhere.Equal(here.ModTime()) {
		t.Errorf("its time is %s here, and %s elsewhere", here.ModTime(), elsewhere)
	}
}
