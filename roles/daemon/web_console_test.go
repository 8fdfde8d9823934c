package daemon

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The console answers only to its own names. The other pages answer to any.
func TestConsoleChecksTheHost(t *testing.T) {
	s, _ := servePages(t, PageOptions{})
	s.Follow(PageService{Hosts: []string{"", "m1.example.org"}, Console: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "the pages") })})
	for host, own := range map[string]bool{
		"localhost:9201": true, "10.0.0.1": true, "[::1]:9201": true, "[::1]": true, "M1.example.org.:443": true,
		"": false, "other.example.org": false, "localhost.example.org:9201": false, "10.0.0.1.example.org": false,
	} {
		want := map[string]string{"/": "the pages", "/files": "the pages", "/healthz": "ok", "/metrics": "goosefs_build_info"}
		if !own {
			want["/"], want["/files"] = "leading master", "goosefs.master.web.hosts"
		}
		for path, text := range want {
			req, answer := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
			req.Host = host
			if s.http.Handler.ServeHTTP(answer, req); !strings.Contains(answer.Body.String(), text) {
				t.Errorf("%s of %q: %d %s", path, host, answer.Code, answer.Body)
			}
		}
	}
}
