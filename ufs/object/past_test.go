package object

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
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
			p.add(minio.ObjectInfo{Key: "k", VersionID: v.id, IsDeleteMarker: v.id == "", LastModified: time.Unix(v.second, 0), IsLatest: v.latest})
		}
		if k := p.keys["k"]; k.id != c.want || k.exists() != (c.want != "") || k.dated != c.dated {
			t.Errorf("%s: %+v", name, k)
		}
	}
}

func TestVersionNamesOfVendors(t *testing.T) {
	namesOf := func(vendor string) versionNames { return newTransport(ProfileNamed(vendor).Apply(Options{})).versions }
	for vendor, name := range map[string]string{"google": "X-Goog-Generation", "cos": "X-Cos-Version-Id", "oss": "X-Oss-Version-Id"} {
		h := http.Header{name: {"7"}, "Etag": {"e"}}
		namesOf(vendor).translateAnswer(h)
		if text, _ := (pin{id: "7", etag: "e"}).differs(h); text != "" {
			t.Errorf("%s: %s", vendor, text)
		}
	}
	r := httptest.NewRequest(http.MethodGet, "/?versions&versionId=7", nil)
	r.Header.Set("X-Amz-Copy-Source", "b/k?versionId=8")
	namesOf("google").translateRequest(r)
	if h := r.Header; r.URL.RawQuery != "generation=7&versions=" || h.Get("X-Amz-Interop-List-Objects-Format") != "enabled" ||
		h.Get("X-Amz-Copy-Source") != "b/k" || h.Get("X-Amz-Copy-Source-Generation") != "8" {
		t.Errorf("Google gets %s with %v", r.URL, h)
	}
}
