package writeback

import (
	"testing"

	"goosefs/ufs/uploads"
)

func TestWay(t *testing.T) {
	const small, medium, large = 100 << 10, 6 << 20, 1 << 30
	for name, c := range map[string]struct {
		situation
		want way
	}{
		"empty":                  {situation{}, byJournal},
		"in the journal":         {situation{length: 100, inJournal: true}, byJournal},
		"photo":                  {situation{length: small, takesParts: true, conditions: uploads.Checked}, byWorker},
		"first photo":            {situation{length: medium, takesParts: true, conditions: uploads.Untested}, byRelay},
		"photo, no conditions":   {situation{length: small, takesParts: true}, byRelay},
		"photo, worker cut off":  {situation{length: small, takesParts: true, conditions: uploads.Checked, failures: 2}, byRelay},
		"medium, no conditions":  {situation{length: medium, takesParts: true}, byParts},
		"appended, not cached":   {situation{length: medium, takesParts: true, conditions: uploads.Checked, partial: true}, byParts},
		"too short to be copied": {situation{length: small, takesParts: true, conditions: uploads.Checked, partial: true}, byWorker},
		"early":                  {situation{length: small, takesParts: true, conditions: uploads.Checked, early: true}, byParts},
		"large":                  {situation{length: large, takesParts: true}, byParts},
		"small, folder":          {situation{length: small}, byRelay},
		"appended, folder":       {situation{length: small, incomparable: true}, byStream},
		"large, folder":          {situation{length: large}, byStream},
	} {
		if got := c.way(); got != c.want {
			t.Errorf("%s: way %d, want %d", name, got, c.want)
		}
	}
}
