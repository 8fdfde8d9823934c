package core

import (
	"testing"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
)

func TestWhatBreaksANameLease(t *testing.T) {
	for what, c := range map[string]struct {
		by      string
		command command
		paths   []string
		breaks  bool
	}{
		"a new file":            {"other", metastore.PublishFile{Path: "/a/d/f"}, nil, true},
		"a file of its own":     {"holder", metastore.PublishFile{Path: "/a/d/f"}, nil, false},
		"a new version":         {"other", metastore.PublishFile{Path: "/a/d/f", Replaces: 1}, nil, false},
		"a file further down":   {"other", metastore.PublishFile{Path: "/a/d/e/f"}, nil, false},
		"directories":           {"", metastore.CreateDirectory{}, []string{"/a/d/e/f", "/a/d/e"}, true},
		"names from the source": {"", metastore.LoadEntries{Dir: "/a/d"}, nil, true},
		"a tree in its place":   {"", metastore.Rename{Dst: "/a"}, []string{"/b", "/a"}, true},
		"a tree beside it":      {"", metastore.Rename{Dst: "/a/dd"}, []string{"/b", "/a/dd"}, false},
		"a move of it":          {"", metastore.Rename{Dst: "/b"}, []string{"/a/d", "/b"}, true},
		"a mode":                {"", metastore.SetAttribute{}, []string{"/a/d/f"}, false},
	} {
		table := claims.New(nil, time.Time{}, claims.Options{Lease: time.Hour})
		number := table.Lease("/a/d", "holder", 0, true)
		for range 2 { // the second one to come waits as well
			if waits := table.Break(c.by, namesAddedBy(c.command, c.paths)).After(time.Now()); waits != c.breaks {
				t.Errorf("%s waits for the lease: %t", what, waits)
			}
		}
		if again := table.Lease("/a/d", "holder", number, true); c.breaks && again != 0 || !c.breaks && again != number {
			t.Errorf("after %s lease %d is renewed as %d", what, number, again)
		}
	}
}
