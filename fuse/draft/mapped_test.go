package draft

import (
	"errors"
	"slices"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

// Another host's truncation takes away only what mappings wrote. A write call counts as made after it, also in a mapped page.
func TestTruncationSparesWriteCalls(t *testing.T) {
	f := New(nil, Options{Dir: t.TempDir()}).Open(client.Info{ID: 1, Number: 1, Length: 100})
	_, before := f.WriteAt(make([]byte, 5), 30)
	defer f.data.Close()
	mapped := errors.Join(f.WriteInside(make([]byte, 200), 0), f.WriteInside(make([]byte, 50), 10))
	_, after := f.WriteAt(make([]byte, 5), 60)
	if err := errors.Join(before, mapped, after); err != nil || f.Info().Length != 100 {
		t.Fatalf("the file has %d bytes; %v", f.Info().Length, err)
	}
	f.Observe(client.Info{ID: 2, Number: 1, Revision: 1, Length: 20})
	if want := (extent.Spans{{From: 0, To: 20}, {From: 30, To: 35}, {From: 60, To: 65}}); !slices.Equal(f.Written, want) || f.Info().Length != 65 || f.Cuts() == 0 {
		t.Errorf("written are %v of %d bytes, after %d cuts", f.Written, f.Info().Length, f.Cuts())
	}
}
