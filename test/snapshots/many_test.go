package snapshots

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sort"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/s3test"
)

var manyFiles = flag.Int("files", 21_000, "how many files TestManyFiles has; the default makes two ranges of versions")

// A snapshot of a listed tree costs a request for each thousand files.
func TestManyFiles(t *testing.T) {
	t.Parallel()
	objects := s3test.Generated{Count: *manyFiles, Key: func(i int) string { return fmt.Sprintf("d/%04d/%07d.jpg", i/1500, i) }}
	listed := s3test.List(t, objects)
	var requests atomic.Int64
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch query := r.URL.Query(); {
		case query.Has("versioning"):
			io.WriteString(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		case query.Has("versions"):
			io.WriteString(w, versionsAfter(objects, query.Get("key-marker")))
		case query.Get("versionId") == "id0": // the one that is tried, of one byte
			w.Header().Set("ETag", `"`+objects.At(0).ETag+`"`)
			w.Header().Set("X-Amz-Version-Id", "id0")
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			io.WriteString(w, "x")
		default:
			listed.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(store.Close)
	s := start(t, rolestest.Options{}, "s3://bucket", map[string]string{"fs.s3a.endpoint": store.URL, "fs.s3a.access.key": "key", "fs.s3a.secret.key": "secret"})
	_, err := s.fs.LoadTree(t.Context(), "/m/d", client.StatOptions{})
	must(t, err)

	requests.Store(0)
	began := time.Now()
	said := s.says(0, "snapshot create /m/d v", fmt.Sprint(objects.Count, " files"))
	t.Logf("%d files: %s, %d requests", objects.Count, time.Since(began), requests.Load())
	if most := int64(objects.Count/900 + 5); requests.Load() > most || strings.Contains(said, "cached") {
		t.Errorf("%d requests, want at most %d: %s", requests.Load(), most, said)
	}
	last, err := s.fs.Stat(t.Context(), "/.snapshots/v"+objects.Key(objects.Count - 1)[1:], client.StatOptions{})
	if err != nil || !strings.Contains(last.Fingerprint, fmt.Sprintf(":id%d ", objects.Count-1)) {
		t.Errorf("the last file has the version %q, %v", last.Fingerprint, err)
	}
}

// versionsAfter is a page of a listing of versions, of which each object has one.
func versionsAfter(objects s3test.Generated, key string) string {
	var page strings.Builder
	from := sort.Search(objects.Count, func(i int) bool { return objects.Key(i) > key })
	to := min(from+1000, objects.Count)
	fmt.Fprintf(&page, "<ListVersionsResult><IsTruncated>%t</IsTruncated><NextKeyMarker>%s</NextKeyMarker>", to < objects.Count, objects.Key(to-1))
	for i := from; i < to; i++ {
		o := objects.At(i)
		fmt.Fprintf(&page, "<Version><Key>%s</Key><VersionId>id%d</VersionId><IsLatest>true</IsLatest><LastModified>2026-01-02T03:04:05.000Z</LastModified><ETag>%s</ETag><Size>%d</Size></Version>",
			o.Key, i, o.ETag, o.Size)
	}
	return page.String() + "</ListVersionsResult>"
}
