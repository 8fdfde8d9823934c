package daemon

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestS3ClientIsSentToTheProxy(t *testing.T) {
	r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=x")
	new(PageServer).others(w, r)
	if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "goosefs proxy") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
