package follow

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/leaks"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	leaks.Main(m)
}

const token = "the-token"

// stage is a cluster in simulated time, with a bucket at /.
type stage struct {
	*rolestest.Cluster
	t      *testing.T
	bucket *standin.Bucket
	fs     *client.FS

	slowListings atomic.Bool
}

// RoundTrip asks the bucket. A slow listing is some seconds old when it arrives.
func (s *stage) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := s.bucket.RoundTrip(r)
	if s.slowListings.Load() && r.URL.Query().Has("prefix") {
		time.Sleep(5 * time.Second)
	}
	return answer, err
}

func newStage(t *testing.T, o rolestest.Options) *stage {
	s := &stage{t: t, bucket: standin.New(standin.Store("amazon"))}
	o.Simulated, o.Workers, o.Root, o.EventsToken = true, 1, "s3://bucket", token
	o.OpenUFS = func(uri string, _ map[string]string) (ufs.UFS, string, error) {
		u, err := object.New(object.ProfileNamed("amazon").Apply(object.Options{
			URI: uri, Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, PartSize: standin.LeastPart, Transport: s,
		}))
		return u, "s3", err
	}
	s.Cluster = rolestest.Start(t, o)
	s.fs = s.Client()
	return s
}

func eventOf(bucket, key string) string {
	escaped := strings.ReplaceAll(url.QueryEscape(key), "%2F", "/")
	return fmt.Sprintf(`{"Records":[{"eventSource":"aws:s3","s3":{"bucket":{"name":%q},"object":{"key":%q}}}]}`, bucket, escaped)
}

// notify posts an event to a master, and returns the status.
func (s *stage) notify(master int, key string) int {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/events", strings.NewReader(eventOf("bucket", key)))
	r.Header.Set("Authorization", "Bearer "+token)
	s.Masters[master].Events().ServeHTTP(w, r)
	return w.Code
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tree has the length of each file, and -1 for each directory.
type tree map[string]int64

func (tr tree) put(p string, dir bool, length int64) {
	if tr[p] = length; dir {
		tr[p] = -1
	}
}

// read adds what is below a directory.
func (tr tree) read(t *testing.T, f *client.FS, dir string) tree {
	t.Helper()
	for info, err := range f.List(t.Context(), dir, client.StatOptions{}) {
		must(t, err)
		if tr.put(info.Path, info.Dir, info.Length); info.Dir {
			tr.read(t, f, info.Path)
		}
	}
	return tr
}

// lengthOf is -1 for a directory, and -2 for what does not exist.
func lengthOf(t *testing.T, f *client.FS, p string) int64 {
	info, err := f.Stat(t.Context(), p, client.StatOptions{})
	switch {
	case err != nil:
		return -2
	case info.Dir:
		return -1
	}
	return info.Length
}

// write makes or replaces a small file.
func write(t *testing.T, f *client.FS, p string, length int) error {
	reserved, err := f.Reserve(t.Context())
	if err != nil {
		return err
	}
	reserved.Path, reserved.Length = p, int64(length)
	_, err = f.Publish(t.Context(), client.Publication{
		Path: p, Written: reserved, Content: make([]byte, length), Over: client.OverAnyFile, Default: client.AsyncThrough,
	})
	return err
}
