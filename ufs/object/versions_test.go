package object

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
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
// Release 0.6 has put that into a tag.
func TestPastKnowsWhenOurUploadEnded(t *testing.T) {
	for _, tagged := range []bool{false, true} {
		at := func(second int64) time.Time { return time.Unix(second, 0).UTC() }
		version := func(key, id, etag string, latest bool, second int64) string {
			return fmt.Sprintf("<Version><Key>%s</Key><VersionId>%s</VersionId><ETag>%s</ETag><IsLatest>%t</IsLatest><LastModified>%s</LastModified></Version>",
				key, id, etag, latest, at(second).Format(time.RFC3339))
		}
		notes, current, completed := "", 0, tagged
		u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			w, q := httptest.NewRecorder(), r.URL.Query()
			w.Header().Set("X-Amz-Request-Id", "1")
			w.Header().Set("Date", at(20).Format(http.TimeFormat))
			switch key := strings.TrimPrefix(r.URL.Path, "/bucket/"); {
			case q.Has("uploadId"):
				completed = true
				w.Header().Set("X-Amz-Version-Id", "new")
				io.WriteString(w, "<CompleteMultipartUploadResult><Bucket>b</Bucket><ETag>e-2</ETag></CompleteMultipartUploadResult>")
			case q.Has("tagging") && r.Method == http.MethodGet && tagged:
				io.WriteString(w, "<Tagging><TagSet><Tag><Key>goosefs-completed</Key><Value>20</Value></Tag></TagSet></Tagging>")
			case q.Has("tagging") && r.Method == http.MethodGet:
				w.WriteHeader(http.StatusForbidden)
			case r.Method != http.MethodGet && r.Method != http.MethodHead && !ufs.IsStaged(ufs.Base(key)):
				t.Errorf("the object gets %s %s", r.Method, r.URL)
			case r.Method == http.MethodPut:
				notes, current = notes+version(key, "note", "e", false, 21), current+1
			case r.Method == http.MethodDelete:
				current--
				w.WriteHeader(http.StatusNoContent)
			case q.Has("versioning"):
				io.WriteString(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
			case q.Has("versions") && strings.Contains(q.Get("prefix"), completionPrefix):
				io.WriteString(w, "<ListVersionsResult>"+notes+"</ListVersionsResult>")
			case q.Has("versions"):
				io.WriteString(w, "<ListVersionsResult>"+notes+version("d/f", "new", "e-2", true, 10)+version("d/f", "old", "e", false, 1)+"</ListVersionsResult>")
			case completed && key == "d/f":
				w.Header().Set("X-Amz-Version-Id", "new")
				w.Header().Set("Last-Modified", at(10).Format(http.TimeFormat))
			default:
				w.WriteHeader(http.StatusNotFound)
			}
			return w.Result(), nil
		}), "amazon")
		if !tagged {
			_, err := u.completeOver(t.Context(), "complete", ufs.Object{Name: "d/f"}, "id", []store.Part{{Number: 1}}, 0, nil)
			if noError(t, err); notes == "" || current != 0 {
				t.Errorf("%d of these notes stay: %s", current, notes)
			}
		}
		for second, want := range map[int64]string{9: "old", 15: "old", 20: "new", 30: "new"} {
			entries, undated, err := u.ListAt(t.Context(), "d", at(second))
			if err != nil || len(undated) > 0 || len(entries) != 2 || !strings.Contains(string(entries[1].Version), want) {
				t.Errorf("at second %d: %+v, %v, %v", second, entries, undated, err)
			}
		}
		if shown, _ := u.Tags(t.Context(), "d/f"); len(shown) > 0 {
			t.Errorf("clients see the tags %v", shown)
		}
	}
}

func TestExistedAround(t *testing.T) {
	// Seconds from the instant, newest first. An odd number is a delete marker.
	histories := map[string][]int{"old": {-60}, "replaced": {60, -60}, "new": {60}, "near": {0}, "recreated": {0, -1, -60}, "deleted": {60, -31, -60}}
	names := []string{"old", "replaced", "new", "near", "recreated", "deleted", "absent", strings.Repeat("n", 2000)}
	for _, c := range []struct {
		versioning, failing string
		status              int
		want                string // empty: an error
	}{
		{"Enabled", "", 0, "old replaced"},
		{"Suspended", "", 0, "old"},
		{"Enabled", "versions", http.StatusForbidden, "old"},
		{"Enabled", "versioning", http.StatusForbidden, "old"},
		{"Enabled", "versions", http.StatusInternalServerError, ""},
		{"Enabled", "versioning", http.StatusInternalServerError, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			at := time.Now()
			dated := func(seconds int) time.Time { return at.Add(time.Duration(seconds)*time.Second - time.Hour).UTC() } // the store's clock is late
			u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
				w, q := httptest.NewRecorder(), r.URL.Query()
				w.Header().Set("Date", dated(0).Format(http.TimeFormat))
				w.Header().Set("X-Amz-Request-Id", "1")
				switch history := histories[path.Base(r.URL.Path)]; {
				case q.Has(c.failing):
					w.WriteHeader(c.status)
				case q.Has("versioning"):
					fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", c.versioning)
				case q.Has("versions"):
					fmt.Fprint(w, "<Result>")
					for _, s := range histories[q.Get("prefix")] {
						fmt.Fprintf(w, "<%s><Key>%s</Key><LastModified>%s</LastModified></%[1]s>", []string{"Version", "DeleteMarker"}[s&1], q.Get("prefix"), dated(s).Format(time.RFC3339))
					}
					fmt.Fprint(w, "</Result>")
				case history == nil:
					w.WriteHeader(http.StatusNotFound)
				default:
					w.Header().Set("Last-Modified", dated(history[0]).Format(http.TimeFormat))
				}
				answer := w.Result()
				answer.Request = r
				return answer, nil
			}), Profiles()[0].Name)
			existed, err := u.ExistedAround(t.Context(), names, at)
			if (err != nil) != (c.want == "") {
				t.Fatalf("%v: %v", c, err)
			}
			for i, got := range existed {
				if got != slices.Contains(strings.Fields(c.want), names[i]) {
					t.Errorf("%v: %.10s existed: %t", c, names[i], got)
				}
			}
		})
	}
}
