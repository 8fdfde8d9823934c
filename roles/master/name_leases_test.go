package master

import (
	"context"
	"testing"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
	"goosefs/roles/master/internal/sessions"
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
		now := time.Now()
		l := newNameLeases(now, nameLeaseFor)
		number := l.grant("/a/d", "holder", 0, true, now)
		for range 2 { // the second one to come waits as well
			if waits := l.breakFor(c.by, namesAddedBy(c.command, c.paths), now).Equal(now.Add(nameLeaseFor)); waits != c.breaks {
				t.Errorf("%s waits for the lease: %t", what, waits)
			}
		}
		if again := l.grant("/a/d", "holder", number, true, now); c.breaks && again != 0 || !c.breaks && again != number {
			t.Errorf("after %s lease %d is renewed as %d", what, number, again)
		}
	}
}

func TestNameLeaseAfterItsEnd(t *testing.T) {
	now, added := time.Now(), addedNames{in: []string{"/d"}}
	l := newNameLeases(now, nameLeaseFor)
	first := l.grant("/d", "holder", 0, true, now)
	now = now.Add(time.Second)
	if end := l.breakFor("other", added, now); end.After(now) {
		t.Error("a lease that is over is waited for")
	}
	if l.grant("/d", "holder", first, false, now) != 0 || l.grant("/d", "holder", first, true, now) == first {
		t.Error("a lease goes on that lacks a name")
	}
	l.breakFor("other", added, now)
	if l.grant("/d", "other", 0, true, now.Add(time.Second)) != 0 || l.grant("/d", "other", 0, true, now.Add(3*nameLeaseKept)) == 0 {
		t.Error("a directory with two writers gets a lease at once, or never again")
	}
}

func TestWhatWaitsForUnannouncedFiles(t *testing.T) {
	for what, c := range map[string]struct {
		claims.Change
		waits bool
	}{
		"a new file":          {claims.Change{Names: []string{"/a/d/f"}}, true},
		"a file of its own":   {claims.Change{Client: "holder", Names: []string{"/a/d/f"}}, false},
		"a file further down": {claims.Change{Names: []string{"/a/d/e/f"}}, false},
		"a move into it":      {claims.Change{Trees: []string{"/b", "/a/d/f"}}, true},
		"a move above it":     {claims.Change{Trees: []string{"/a", "/b"}}, true},
		"a move beside it":    {claims.Change{Trees: []string{"/b", "/a/dd"}}, false},
	} {
		now := time.Now()
		l := newNameLeases(now, nameLeaseFor)
		dirs, _ := l.recall(&c.Change, now)
		if len(dirs) != 1 {
			t.Errorf("%s does not wait for the leases of the leader before", what)
		}
		l.announced(dirs)
		l.changed(&c.Change)
		l.grant("/a/d", "holder", 0, true, now)
		now = now.Add(time.Second) // the files of a lease outlast it
		if dirs, _ = l.recall(&c.Change, now); (len(dirs) > 0) != c.waits || (l.grant("/a/d", "holder", 0, true, now) == 0) != c.waits {
			t.Errorf("%s waits for %q, or is overtaken by a lease", what, dirs)
		}
		l.announced(dirs)
		if dirs, _ = l.recall(&c.Change, now); len(dirs) > 0 {
			t.Errorf("%s waits twice", what)
		}
		if l.changed(&c.Change); l.grant("/a/d", "holder", 0, true, now) == 0 {
			t.Errorf("no lease after %s", what)
		}
	}
}

// A change that is canceled has not waited for the files, so the next one does.
func TestCanceledRecall(t *testing.T) {
	leading := &term{names: newNameLeases(time.Now(), nameLeaseFor), keeper: &sessions.Keeper{Table: sessions.New(nil, []uint64{1}, nil)}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := claims.Change{Names: []string{"/d/f"}}
	if _, err := leading.recallNames(ctx, c); err != context.Canceled || len(leading.names.changes) > 0 {
		t.Fatalf("%d changes hold up leases; %v", len(leading.names.changes), err)
	}
	if dirs, _ := leading.names.recall(&c, time.Now()); len(dirs) == 0 {
		t.Error("the files count as announced")
	}
}
