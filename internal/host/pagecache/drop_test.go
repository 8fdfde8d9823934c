package pagecache

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestDropperDropsOnlyWhatWasRead(t *testing.T) {
	cold, _ := coldFile(t)
	onDisk := !Holds(cold, 0, Page) // it is not on tmpfs
	path := filepath.Join(t.TempDir(), "f")
	synctest.Test(t, func(t *testing.T) {
		const half = 4 * WriteStep
		var d Dropper
		for round := range 2 {
			if err := os.WriteFile(path, make([]byte, 2*half), 0o600); err != nil {
				t.Fatal(err)
			}
			lent, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			f := reopen(lent, 0)
			defer f.Close()
			for off := int64(0); off < half; off += 1 << 20 {
				d.Add(lent, off, 1<<20)
			}
			lent.Close()
			d.Add(lent, 0, Page)
			time.Sleep(2 * dropAfter)
			if pages, err := residentPages(int(f.Fd()), 0, half); onDisk && pages > 0 || err != nil {
				t.Errorf("round %d: %d pages that were read are still cached: %v", round, pages, err)
			}
			if !Holds(f, half, half) {
				t.Errorf("round %d: pages that were not read are gone", round)
			}
		}
	})
}

func TestDropperHoldsFewDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d Dropper
		for range 2 * mostDropping {
			f, err := os.Open(os.DevNull)
			if err != nil {
				t.Fatal(err)
			}
			d.Add(f, 0, Page)
			f.Close()
		}
		d.mu.Lock()
		if len(d.files) != mostDropping {
			t.Errorf("%d files are open, want %d", len(d.files), mostDropping)
		}
		d.mu.Unlock()
		time.Sleep(2 * dropAfter)
	})
}
