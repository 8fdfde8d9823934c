package object

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/ufs/object/store"
)

// pagedStore lists its entries, three to a page, as objects, versions or uploads. It records the uploads that are aborted.
type pagedStore struct {
	entries []position
	marker  func(last position) position
	stuck   bool // it ignores markers
	aborted []position
}

func newPagedStore(ids ...string) *pagedStore {
	s := &pagedStore{}
	for _, sign := range []string{" ", "%", "%253A", "%3A", "&<", "+", "+ ", ":", "é"} {
		for i := range 4 {
			for _, id := range ids {
				s.entries = append(s.entries, position{fmt.Sprintf("08%s%d", sign, i), id})
			}
		}
	}
	slices.SortStableFunc(s.entries, func(a, b position) int { return strings.Compare(a.key, b.key) })
	return s
}

func (s *pagedStore) RoundTrip(r *http.Request) (*http.Response, error) {
	w, q := httptest.NewRecorder(), r.URL.Query()
	if r.Method == http.MethodDelete {
		s.aborted = append(s.aborted, position{strings.TrimPrefix(r.URL.Path, "/bucket/"), q.Get("uploadId")})
		w.WriteHeader(http.StatusNoContent)
		return w.Result(), nil
	}
	entry, marker, id := "Contents", "NextMarker", "VersionId"
	switch {
	case q.Has("versions"):
		entry, marker = "Version", "NextKeyMarker"
	case q.Has("uploads"):
		entry, marker, id = "Upload", "NextKeyMarker", "UploadId"
	case q.Has("list-type"):
		marker = "NextContinuationToken"
	}
	after := position{strings.TrimSuffix(q.Get("marker")+q.Get("key-marker"), "[cache:1]"), q.Get("version-id-marker") + q.Get("upload-id-marker")}
	rest := slices.DeleteFunc(slices.Clone(s.entries), func(e position) bool {
		return !s.stuck && (e.key < after.key || e.key == after.key && (after.id == "" || e.id <= after.id))
	})
	fmt.Fprintf(w, "<Result><EncodingType>url</EncodingType><IsTruncated>%t</IsTruncated>", len(rest) > 3)
	if len(rest) > 3 {
		rest = rest[:3]
		next := s.marker(rest[2])
		fmt.Fprintf(w, "%s%s", xmlElement(marker, next.key), xmlElement("Next"+id+"Marker", next.id))
	}
	for _, e := range rest {
		fmt.Fprintf(w, "<%s><Key>%s</Key>", entry, url.QueryEscape(e.key))
		if e.id != "" {
			w.Write(xmlElement(id, e.id))
		}
		fmt.Fprintf(w, "</%s>", entry)
	}
	fmt.Fprint(w, "</Result>")
	return w.Result(), nil
}

// listPaged runs one kind of listing, and returns what it found and what the store has.
func listPaged(t *testing.T, kind string, marker func(position) position, stuck bool) (got, want []position, err error) {
	s := newPagedStore("a+1", "b%2B")
	if strings.HasPrefix(kind, "V") {
		s = newPagedStore("")
	}
	s.marker, s.stuck = marker, stuck
	u := mountStandIn(t, s, Profiles()[0].Name, func(o *Options) { o.ListV1, o.CleanAge = kind == "V1", time.Hour })
	switch kind {
	case "versions":
		err = u.eachVersion(t.Context(), "", "", func(o store.Object) { got = append(got, position{o.Key, o.VersionID}) })
	case "uploads":
		_, err = u.Sweep(t.Context(), 0)
		got = s.aborted
	default:
		for q, more := (query{flat: true}), true; more; {
			var page []store.Object
			page, q, more, err = u.page(t.Context(), "list", "", q)
			for _, o := range page {
				got = append(got, position{key: o.Key})
			}
		}
	}
	return got, s.entries, err
}

func TestListingsFollowEveryFormOfMarker(t *testing.T) {
	t.Parallel()
	for form, marker := range map[string]func(position) position{
		"escaped":             func(p position) position { return position{url.QueryEscape(p.key), p.id} },
		"escaped id":          func(p position) position { return position{url.QueryEscape(p.key), url.QueryEscape(p.id)} },
		"escaped as a path":   func(p position) position { return position{url.PathEscape(p.key), p.id} },
		"escaped twice":       func(p position) position { return position{url.QueryEscape(url.QueryEscape(p.key)), p.id} },
		"plain":               func(p position) position { return p },
		"escaped with suffix": func(p position) position { return position{url.QueryEscape(p.key + "[cache:1]"), p.id} },
		"plain with suffix":   func(p position) position { return position{p.key + "[cache:1]", p.id} },
		"without id":          func(p position) position { return position{key: p.key} },
		"missing":             func(position) position { return position{} },
	} {
		for _, kind := range []string{"versions", "uploads", "V1"} {
			if got, want, err := listPaged(t, kind, marker, false); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, marker %s: %d of %d entries: %v", kind, form, len(got), len(want), err)
			}
		}
	}
}

func TestListingWithoutProgressFails(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"versions", "uploads", "V1", "V2"} {
		for _, step := range []int{0, 1} {
			n := 0
			marker := func(position) position { n += step; return position{key: fmt.Sprint("token", n)} }
			if _, _, err := listPaged(t, kind, marker, true); err == nil || !strings.Contains(err.Error(), repeatedPage) {
				t.Errorf("%s, markers that grow by %d: %v", kind, step, err)
			}
		}
	}
}

func xmlElement(name, text string) []byte {
	return fmt.Appendf(nil, "<%s>%s</%[1]s>", name, html.EscapeString(text))
}
