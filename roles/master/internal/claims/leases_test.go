package claims

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

const shortLease = 50 * time.Millisecond

// leasing is a table whose leadership begins now. It counts how often clients are asked to announce their files.
func leasing() (x *Table, demands *int) {
	demands = new(int)
	return New(nil, time.Now(), Options{Lease: shortLease, Announce: func(context.Context, []string, time.Time) { *demands++ }}), demands
}

func TestLeaseAfterItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _ := leasing()
		added, first := Added{In: []string{"/d"}}, x.Lease("/d", "holder", 0, true)
		time.Sleep(time.Second)
		if x.Break("other", added).After(time.Now()) {
			t.Error("a lease that is over is waited for")
		}
		if x.Lease("/d", "holder", first, false) != 0 || x.Lease("/d", "holder", first, true) == first {
			t.Error("a lease goes on that lacks a name")
		}
		x.Break("other", added)
		time.Sleep(time.Second)
		if x.Lease("/d", "other", 0, true) != 0 {
			t.Error("a directory with two writers gets a lease at once")
		}
		time.Sleep(2 * leaseKept)
		if x.Lease("/d", "other", 0, true) == 0 {
			t.Error("it never gets one again")
		}
	})
}

func TestWhatWaitsForUnannouncedFiles(t *testing.T) {
	for what, c := range map[string]struct {
		Change
		waits bool
	}{
		"a new file":          {Change{Names: []string{"/a/d/f"}}, true},
		"a file of its own":   {Change{Client: "holder", Names: []string{"/a/d/f"}}, false},
		"an announcement":     {Change{Names: []string{"/a/d/f"}, Announces: true}, false},
		"a file further down": {Change{Names: []string{"/a/d/e/f"}}, false},
		"a move into it":      {Change{Trees: []string{"/b", "/a/d/f"}}, true},
		"a move above it":     {Change{Trees: []string{"/a", "/b"}}, true},
		"a move beside it":    {Change{Trees: []string{"/b", "/a/dd"}}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			x, demands := leasing()
			waited(t, x, Change{Names: []string{"/elsewhere"}})
			if *demands != 1 {
				t.Error("the first change does not wait for the leases of the previous leader")
			}
			x.Lease("/a/d", "holder", 0, true)
			time.Sleep(time.Second) // the files of a lease outlast it
			done, _ := x.Admit(t.Context(), c.Change)
			if (*demands == 2) != c.waits || (x.Lease("/a/d", "holder", 0, true) == 0) != c.waits {
				t.Errorf("%s makes %d demands, or is overtaken by a lease", what, *demands-1)
			}
			done()
			waited(t, x, c.Change)
			if *demands > 2 || x.Lease("/a/d", "holder", 0, true) == 0 {
				t.Errorf("%s waits twice, or no lease follows it", what)
			}
		})
	}
}

// A change that is canceled has not waited for the files, so the next one does, unless they are long overdue.
func TestCanceledRecall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, demands := leasing()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for _, pause := range []time.Duration{0, 2 * leaseKept} {
			if _, err := x.Admit(ctx, Change{Names: []string{"/d/f"}}); err != context.Canceled || len(x.changes) > 0 {
				t.Fatalf("%d changes hold up leases; %v", len(x.changes), err)
			}
			time.Sleep(pause)
		}
		waited(t, x, Change{Names: []string{"/d/f"}})
		if *demands != 2 {
			t.Errorf("there were %d demands", *demands)
		}
	})
}
