package object

import (
	"net/http"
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
