package object

import (
	"go/parser"
	"go/token"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs/object/store"
)

// Options and FromFile were released with types of minio-go. All else goes through the store's interface.
func TestOnlyTheReleasedAPINamesMinio(t *testing.T) {
	files, err := filepath.Glob("*.go")
	noError(t, err)
	var users []string
	for _, file := range files {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		noError(t, err)
		for _, imported := range parsed.Imports {
			if strings.Contains(imported.Path.Value, "minio-go") && !strings.HasSuffix(file, "_test.go") {
				users = append(users, file)
			}
		}
	}
	if users, want := slices.Compact(users), []string{"credentials.go", "options.go"}; !slices.Equal(users, want) {
		t.Errorf("%v import minio-go, want only %v", users, want)
	}
}

func TestStoreWithoutOptionalInterfaces(t *testing.T) {
	u := mountStandIn(t, standin.New(standin.Store("amazon")), "amazon", func(o *Options) { o.CleanAge = time.Hour })
	u.store = struct{ store.Store }{u.store}
	f := putText(t, u, "f", "", "text")
	_, err := u.Tags(t.Context(), f.Name)
	ufstest.WantErrno(t, err, syscall.EOPNOTSUPP)
	ufstest.WantErrno(t, u.SetTags(t.Context(), f, nil), syscall.EOPNOTSUPP)
	_, err = u.Sweep(t.Context(), 0)
	noError(t, err)
}

func TestVersionsResumeAtTheFailedPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, requests := newPagedStore("a", "b"), 0
		s.marker = func(p position) position { return p }
		u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			if requests++; requests%2 == 1 {
				return nil, syscall.ECONNRESET
			}
			return s.RoundTrip(r)
		}), "amazon")
		var got []position
		noError(t, u.eachVersion(t.Context(), "", "", func(o store.Object) { got = append(got, position{o.Key, o.VersionID}) }))
		if pages := len(s.entries) / 3; !slices.Equal(got, s.entries) || requests != 2*pages {
			t.Errorf("%d of %d entries, by %d requests for %d pages", len(got), len(s.entries), requests, pages)
		}
	})
}
