package object

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

func TestPastOfAKey(t *testing.T) {
	type version struct {
		id     string // empty: a delete marker
		second int64
		latest bool
	}
	for name, c := range map[string]struct {
		listed []version
		want   string // at second 5
		dated  bool
	}{
		"made later":                 {[]version{{"a", 6, true}}, "", true},
		"replaced later":             {[]version{{"c", 6, true}, {"b", 5, false}, {"a", 5, false}}, "b", true},
		"deleted before":             {[]version{{"b", 6, true}, {"a", 3, false}, {"", 4, false}}, "", true},
		"written again in a second":  {[]version{{"", 4, false}, {"b", 4, true}, {"a", 4, false}}, "b", true},
		"deleted without any marker": {[]version{{"a", 3, false}, {"b", 4, false}}, "b", false},
	} {
		p := newPast(time.Unix(5, 0))
		for _, v := range c.listed {
			p.add(store.Object{Key: "k", VersionID: v.id, IsDeleteMarker: v.id == "", LastModified: time.Unix(v.second, 0), IsLatest: v.latest})
		}
		if k := p.keys["k"]; k.id != c.want || k.exists() != (c.want != "") || k.dated != c.dated {
			t.Errorf("%s: %+v", name, k)
		}
	}
}

func TestVersionNamesOfVendors(t *testing.T) {
	for vendor, name := range map[string]string{"google": "X-Goog-Generation", "cos": "X-Cos-Version-Id", "oss": "X-Oss-Version-Id"} {
		u := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("generation") != (vendor == "google") {
				t.Errorf("%s gets %s", vendor, r.URL)
			}
			w.Header().Set(name, "7")
			w.Header().Set("ETag", `"e"`)
			http.ServeContent(w, r, "", time.Unix(5, 0), strings.NewReader("x"))
		}, ProfileNamed(vendor).Apply(Options{}))
		if err := u.CheckReadByID(t.Context(), ufs.Object{Name: "f", Version: pin{size: 1, id: "7", etag: "e"}.version()}); err != nil {
			t.Errorf("%s: %v", vendor, err)
		}
	}
}

func TestPastWithDatedDeletions(t *testing.T) {
	for ended, exists := range map[int64]bool{4: false, 5: false, 6: true} {
		p := newPast(time.Unix(5, 0))
		p.add(store.Object{Key: "k", VersionID: "a", LastModified: time.Unix(3, 0), Ended: time.Unix(ended, 0)})
		if k := p.keys["k"]; k.exists() != exists || !k.dated {
			t.Errorf("deleted at second %d: %+v", ended, k)
		}
	}
}

// The store is like Amazon: the upload of the version "new" begins at second 10, which becomes its time, and is completed at second 20.
func TestPastKnowsWhenOurUploadEnded(t *testing.T) {
	var tags []byte
	at := func(second int64) time.Time { return time.Unix(second, 0).UTC() }
	u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
		w, q := httptest.NewRecorder(), r.URL.Query()
		w.Header().Set("X-Amz-Request-Id", "1")
		w.Header().Set("Date", at(20).Format(http.TimeFormat))
		switch {
		case q.Has("uploadId"):
			w.Header().Set("X-Amz-Version-Id", "new")
			io.WriteString(w, "<CompleteMultipartUploadResult><Bucket>b</Bucket><ETag>e-2</ETag></CompleteMultipartUploadResult>")
		case q.Has("tagging") && r.Method == http.MethodPut && q.Get("versionId") == "new":
			tags, _ = io.ReadAll(r.Body)
		case q.Has("tagging"):
			w.Write(tags)
		case q.Has("versioning"):
			io.WriteString(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		case q.Has("versions"):
			version := "<Version><Key>f</Key><VersionId>%s</VersionId><ETag>%s</ETag><IsLatest>%t</IsLatest><LastModified>%s</LastModified></Version>"
			fmt.Fprintf(w, "<ListVersionsResult>"+version+version+"</ListVersionsResult>", "new", "e-2", true, at(10).Format(time.RFC3339), "old", "e", false, at(1).Format(time.RFC3339))
		case q.Has("versionId"):
			w.Header().Set("Last-Modified", at(10).Format(http.TimeFormat))
		default:
			w.WriteHeader(http.StatusNotFound)
		}
		return w.Result(), nil
	}), "amazon")
	_, err := u.completeOver(t.Context(), "complete", ufs.Object{Name: "f"}, "id", []store.Part{{Number: 1}}, 0, func(store.Object) bool { return false })
	noError(t, err)
	for second, want := range map[int64]string{9: "old", 15: "old", 20: "new"} {
		entries, undated, err := u.ListAt(t.Context(), "", at(second))
		if err != nil || len(undated) > 0 || len(entries) != 2 || !strings.Contains(string(entries[1].Version), want) {
			t.Errorf("at second %d: %+v, %v, %v", second, entries, undated, err)
		}
	}
	if shown, err := u.Tags(t.Context(), "f"); len(shown) > 0 || err != nil {
		t.Errorf("clients see the tags %v: %v", shown, err)
	}
}
