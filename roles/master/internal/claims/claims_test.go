package claims

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func options(save func([]Claim) error) Options {
	return Options{Save: save, Announce: func(context.Context, []string, time.Time) {}}
}

// table has a claim "1" of client "a" on /d/tree.
func table(t *testing.T) (_ *Table, saved *[]Claim) {
	saved = new([]Claim)
	x := New(nil, time.Now(), options(func(all []Claim) error { *saved = all; return nil }))
	if taken, err := x.Take(Claim{"1", "a", "/d/tree"}); !taken || err != nil || len(*saved) != 1 {
		t.Fatalf("taken: %v, %v; saved: %v", taken, err, *saved)
	}
	return x, saved
}

// waited is how long a change waits.
func waited(t *testing.T, x *Table, change Change) time.Duration {
	began := time.Now()
	done, err := x.Admit(t.Context(), change)
	if err != nil {
		t.Fatal(err)
	}
	done()
	return time.Since(began)
}

func TestWhoWaitsForASilentHolder(t *testing.T) {
	for _, c := range []struct {
		change Change
		want   time.Duration
	}{
		{Change{Client: "a", Names: []string{"/d/tree/f"}}, 0},
		{Change{Client: "b", Claim: "1", Names: []string{"/d/tree/f"}}, 0},
		{Change{Client: "b", Names: []string{"/d/trees", "/d"}}, 0},
		{Change{Client: "b", Trees: []string{"/d/t"}}, 0},
		{Change{Client: "b", Claim: "2", Names: []string{"/d/tree/f"}}, Lifetime},
		{Change{Names: []string{"/d/tree/a/b"}}, Lifetime},
		{Change{Names: []string{"/d/tree"}}, Lifetime},
		{Change{Trees: []string{"/d"}}, Lifetime},
		{Change{Trees: []string{"/d/tree/a"}}, Lifetime},
	} {
		synctest.Test(t, func(t *testing.T) {
			x, _ := table(t)
			if got := waited(t, x, c.change); got != c.want {
				t.Errorf("%+v waited %v, want %v", c.change, got, c.want)
			}
		})
	}
}

func TestRecall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, saved := table(t)
		go func() {
			for x.Hold(t.Context(), "1") {
			}
			time.Sleep(time.Second) // it tells of its files
			x.Release("1")
		}()
		time.Sleep(3 * Lifetime)
		if got := waited(t, x, Change{Names: []string{"/d/tree/f"}}); got != time.Second {
			t.Errorf("waited %v, want until the release", got)
		}
		if synctest.Wait(); len(*saved) != 0 || x.Hold(t.Context(), "1") {
			t.Errorf("the claim goes on; saved: %v", *saved)
		}
	})
}

func TestNextLeaderObeysClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := New([]Claim{{"1", "a", "/d"}}, time.Now().Add(-time.Second), options(func([]Claim) error { return nil }))
		if x.Hold(t.Context(), "1") {
			t.Error("the claim is not recalled")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := x.Admit(ctx, Change{Names: []string{"/d/f"}}); err == nil || len(x.changes) > 0 {
			t.Errorf("a change that was given up: %v, %v", err, x.changes)
		}
		if got := waited(t, x, Change{Names: []string{"/d/f"}}); got != Lifetime-2*time.Second {
			t.Errorf("waited %v, want the rest of the lifetime", got)
		}
	})
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _ := table(t)
		done, _ := x.Admit(t.Context(), Change{Client: "c", Names: []string{"/busy/f"}})
		for _, c := range []Claim{{"2", "b", "/d"}, {"2", "b", "/d/tree/a"}, {"1", "b", "/e"}, {"2", "b", "/busy"}} {
			if taken, _ := x.Take(c); taken {
				t.Errorf("%v was given", c)
			}
		}
		done()
		if taken, _ := x.Take(Claim{"2", "b", "/busy"}); !taken {
			t.Error("a change that is over is in the way")
		}
		x.options.Save = func([]Claim) error { return errors.New("the disk is full") }
		if taken, err := x.Take(Claim{"3", "b", "/e"}); taken || err == nil || waited(t, x, Change{Names: []string{"/e/f"}}) > 0 {
			t.Errorf("a claim that cannot be saved: %v, %v", taken, err)
		}
	})
}
