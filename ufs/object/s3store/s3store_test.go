package s3store

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// handlerTransport serves requests in memory.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	h(w, r)
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

func newStore(t *testing.T, h handlerTransport) *Store {
	s, err := New(Config{Transport: h, Endpoint: "store.invalid", Bucket: "bucket", Region: "r", Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func errorOf[T any](_ T, err error) error { return err }

// callAll calls each method that makes a request, and returns the errors.
func callAll(ctx context.Context, s *Store) map[string]error {
	ref, upload, data := store.Ref{Key: "k"}, store.Upload{Key: "k", ID: "1"}, store.Payload{Data: strings.NewReader("x"), Size: 1}
	_, _, begin := s.Begin(ctx, "k", store.Properties{}, true)
	return map[string]error{
		"Head":         errorOf(s.Head(ctx, "k", "")),
		"Get":          errorOf(s.Get(ctx, ref, store.Range{})),
		"Put":          errorOf(s.Put(ctx, "k", data, store.Properties{}, store.Condition{})),
		"Copy":         errorOf(s.Copy(ctx, ref, "l", store.Properties{}, store.Condition{})),
		"Begin":        begin,
		"PutPart":      errorOf(s.PutPart(ctx, upload, 1, data)),
		"CopyPart":     errorOf(s.CopyPart(ctx, upload, 1, ref, store.Range{Length: 1})),
		"Commit":       errorOf(s.Commit(ctx, upload, nil, store.Condition{})),
		"Abort":        s.Abort(ctx, upload),
		"Remove":       s.Remove(ctx, "k"),
		"RemoveMany":   s.RemoveMany(ctx, []store.Ref{ref})[0],
		"List":         errorOf(s.List(ctx, store.Query{Token: "t"})),
		"ListVersions": errorOf(s.ListVersions(ctx, store.Query{})),
		"ListUploads":  errorOf(s.ListUploads(ctx, "", "")),
		"Versioning":   errorOf(s.Versioning(ctx)),
		"Tags":         errorOf(s.Tags(ctx, "k", "")),
		"SetTags":      s.SetTags(ctx, "k", "", nil),
	}
}

func TestEachCallIsOneAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		errs := callAll(t.Context(), newStore(t, func(w http.ResponseWriter, _ *http.Request) {
			requests++
			w.Header().Set("Retry-After", "3")
			w.WriteHeader(http.StatusServiceUnavailable)
			io.WriteString(w, "<Error><Code>SlowDown</Code></Error>")
		}))
		for method, err := range errs {
			if e := store.Details(err); e.Status != http.StatusServiceUnavailable || e.Code != "SlowDown" || ufs.Throttled(err) != 3*time.Second {
				t.Errorf("%s: %+v", method, e)
			}
		}
		if requests != len(errs) {
			t.Errorf("%d calls made %d requests", len(errs), requests)
		}
	})
}

func TestCanceledCallsFail(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for method, err := range callAll(ctx, newStore(t, nil)) {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", method, err)
		}
	}
}
