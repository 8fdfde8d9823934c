package object

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// lateBucket shows no request's change in a listing before the test is over.
func lateBucket() *standin.Bucket { return standin.New(standin.Rules{ListingLag: 24 * time.Hour}) }

func wantListed(t *testing.T, u *UFS, dir, want string) map[string]ufs.Info {
	t.Helper()
	all, err := ufstest.Collect(t.Context(), u, dir)
	if got := slices.Sorted(maps.Keys(all)); err != nil || !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("%q lists %q, %v; want %s", dir, got, err, want)
	}
	return all
}

func TestLateListingsShowOwnChanges(t *testing.T) {
	t.Parallel()
	for _, profile := range []string{"cos", "generic"} {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			b, ctx := lateBucket(), t.Context()
			for _, key := range []string{"tmp/old", "tmp/replaced", "tmp/removed", "tmp/sub/deep"} {
				b.Put(key, []byte(key))
			}
			u := mountStandIn(t, b, profile)
			before := wantListed(t, u, "tmp", "old removed replaced sub")
			putText(t, u, "tmp/new/file", "", "new")
			replaced := putText(t, u, "tmp/replaced", before["replaced"].Version, "other bytes")
			noError(t, u.RemoveFiles(ctx, []ufs.Object{{Name: "tmp/removed", Version: before["removed"].Version}})...)
			if got := wantListed(t, u, "tmp", "new old replaced sub")["replaced"]; got.Version != replaced.Version {
				t.Errorf("the replaced file is listed as %+v", got)
			}

			noError(t, u.MoveDir(ctx, "tmp", "out", nil))
			if kept, err := u.RemoveMoved(ctx, "tmp", "out", nil); kept != 0 || err != nil {
				t.Errorf("%d objects stay, %v", kept, err)
			}
			wantKeys(t, b, "out/new/file out/old out/replaced out/sub/deep")
			wantListed(t, u, "", "out")
			noError(t, u.PutDir(ctx, "tmp", 0o755))
			wantListed(t, u, "tmp", "")
			noError(t, u.RemoveDirs(ctx, []string{"tmp"})...)
			wantKeys(t, b, "out/new/file out/old out/replaced out/sub/deep")

			b.Delete("out/old")
			b.Put("tmp/removed", []byte("another program's"))
			wantListed(t, u, "out", "new replaced sub")
			wantListed(t, u, "tmp", "removed")
		})
	}
}

func TestLateKeysComeInOrderOnTheirPages(t *testing.T) {
	t.Parallel()
	b := lateBucket()
	u := mountStandIn(t, b, "cos")
	for i := range 2100 {
		b.Put(fmt.Sprintf("d/%04d", i), nil)
	}
	for _, name := range []string{"d/!", "d/0999x", "d/1000/a", "d/1999x/b", "d/z"} {
		putText(t, u, name, "", "")
	}
	var got []string
	for o, err := range u.keys(t.Context(), "list", "d", "d/") {
		noError(t, err)
		got = append(got, o.Key)
	}
	if !slices.Equal(got, b.Keys()) || u.keeps(byKey) == 0 {
		t.Errorf("%d keys are listed, of %d; in order: %v", len(got), len(b.Keys()), u.keeps(byKey) != 0)
	}
	if all, err := ufstest.Collect(t.Context(), u, "d"); err != nil || len(all) != 2104 || !all["1000"].Dir {
		t.Errorf("%d entries, %v", len(all), err)
	}
}

func TestCurrentListingNeedsNoLookup(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	u := mountStandIn(t, b, "generic")
	putText(t, u, "d/a", "", "a")
	noError(t, u.RemoveFiles(t.Context(), []ufs.Object{putText(t, u, "d/b", "", "b")})...)
	heads, lists := b.Asked(standin.Head), b.Asked(standin.List)
	wantListed(t, u, "", "d")
	wantListed(t, u, "d", "a")
	if b.Asked(standin.Head) != heads || b.Asked(standin.List) != lists+2 {
		t.Errorf("%d HEADs and %d listings", b.Asked(standin.Head)-heads, b.Asked(standin.List)-lists)
	}
}

// The listing still shows the version that is to go, and COS checks no version when it removes.
func TestLateListingIsNoProofForARemoval(t *testing.T) {
	t.Parallel()
	b := lateBucket()
	b.Put("d/f", []byte("old"))
	b.Put("e/f", []byte("old"))
	u := mountStandIn(t, b, "cos")
	old := ufs.Object{Name: "d/f", Version: wantListed(t, u, "d", "f")["f"].Version}
	putText(t, mountStandIn(t, b, "cos"), "d/f", old.Version, "new")
	ufstest.WantErrno(t, u.RemoveFiles(t.Context(), []ufs.Object{old})[0], syscall.ESTALE)
	if kept, err := mountStandIn(t, b, "cos").RemoveMoved(t.Context(), "d", "e", nil); kept != 1 || err != nil {
		t.Errorf("%d objects stay, %v", kept, err)
	}
	wantKeys(t, b, "d/f e/f")
}

func TestFailedLookupFailsTheListing(t *testing.T) {
	t.Parallel()
	b := lateBucket()
	u := mountStandIn(t, b, "cos")
	putText(t, u, "d/f", "", "new")
	b.Refuse = func(r standin.Request) *standin.Refusal {
		if r.Op == standin.Head && r.Key == "d/f" {
			return &standin.Refusal{Status: http.StatusForbidden}
		}
		return nil
	}
	ufstest.WantErrno(t, u.MoveDir(t.Context(), "d", "e", nil), syscall.EACCES)
}

func TestRecentKeysAreSortedAndExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var r recentKeys
		all := func() (keys []string) {
			for k, ok := r.next(""); ok; k, ok = r.next(k.key + "\x00") {
				keys = append(keys, k.key)
			}
			return keys
		}
		for i := range 2000 {
			r.note(recentKey{key: fmt.Sprint(i * 7919 % 1000)}, nil)
		}
		if keys := all(); len(keys) != 1000 || !slices.IsSorted(keys) {
			t.Errorf("%d keys, sorted: %v", len(keys), slices.IsSorted(keys))
		}
		time.Sleep(ufs.ListingLag / 2)
		r.note(recentKey{key: "500"}, nil)
		time.Sleep(ufs.ListingLag)
		r.note(recentKey{key: "new"}, nil)
		if keys := all(); !slices.Equal(keys, []string{"500", "new"}) {
			t.Errorf("left: %q", keys)
		}
	})
}
