package s3store

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestGenerations(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/?versions&versionId=7", nil)
	r.Header.Set("X-Amz-Copy-Source", "b/k?versionId=8")
	versionNames{generations: true}.translateRequest(r)
	if h := r.Header; r.URL.RawQuery != "generation=7&versions=" || h.Get("X-Amz-Interop-List-Objects-Format") != "enabled" ||
		h.Get("X-Amz-Copy-Source") != "b/k" || h.Get("X-Amz-Copy-Source-Generation") != "8" {
		t.Errorf("Google gets %s with %v", r.URL, h)
	}
}
