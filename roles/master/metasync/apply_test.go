package metasync

import (
	"testing"

	"goosefs/ufs"
)

func TestOmittedEntryWithoutName(t *testing.T) {
	var o omittedEntries
	o.add(ufs.Info{Name: "a", Omitted: &ufs.Reason{Text: "it leads nowhere"}})
	o.add(ufs.Info{Omitted: &ufs.Reason{Text: "its name has control characters"}})
	if got, want := o.String(), "2 entries are not shown: a: it leads nowhere; (unprintable name): its name has control characters"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
