package object

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
)

// mountStandIn mounts a store in memory with a profile, and the shortest parts. It works in simulated time.
func mountStandIn(t *testing.T, store http.RoundTripper, profile string, changes ...func(*Options)) *UFS {
	t.Helper()
	opt := ProfileNamed(profile).Apply(Options{
		URI: "s3://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Lookup: minio.BucketLookupPath,
		PartSize: standin.LeastPart, Transport: store,
	})
	for _, change := range changes {
		change(&opt)
	}
	u, err := New(opt)
	noError(t, err)
	return u
}

func noError(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// roundTripper is a store, or something in front of one.
type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func putText(t *testing.T, u *UFS, name string, over ufs.Version, text string) ufs.Object {
	t.Helper()
	info, err := u.PutFile(t.Context(), ufstest.Draft(name, over), []byte(text))
	noError(t, err)
	return ufs.Object{Name: name, Version: info.Version}
}

// wantKeys compares the keys of a bucket with a list that spaces separate.
func wantKeys(t *testing.T, b *standin.Bucket, want string) {
	t.Helper()
	if got := b.Keys(); !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("the bucket has %q, want %s", got, want)
	}
}

func TestEachProfileHasSourcesAndAStandIn(t *testing.T) {
	t.Parallel()
	for _, p := range Profiles() {
		if len(p.Sources) == 0 {
			t.Errorf("%s names no source", p.Name)
		}
		b := standin.New(standin.Store(p.Name))
		u, longest := mountStandIn(t, b, p.Name), strings.Repeat("directory/", 200)[:p.LongestKey-1]+"f"
		marker := "/"
		if standin.Store(p.Name).NoMarkers {
			marker = folderSuffix
		}
		noError(t, u.PutDir(t.Context(), longest[:len(longest)-len(marker)-1]+"d", 0o755))
		if u.CheckName("put", longest+"f") == nil || p.LongestKey != standin.Store(p.Name).LongestKey {
			t.Errorf("%s: the profile takes keys of %d bytes", p.Name, p.LongestKey)
		}
	}
}
