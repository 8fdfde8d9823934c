package write

import (
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"goosefs/roles/daemon/metrics"
	"goosefs/test/rolestest"
)

// The leader counts each cut of a rival once, whether the shorter version was synced before its close or not.
func TestCutOfARivalIsCounted(t *testing.T) {
	t.Parallel()
	for _, syncs := range []bool{false, true} {
		c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
		a := rivals(t, c, []byte("a longer version"))
		if syncs {
			succeeds(t, a.Sync(t.Context(), "/f"))
		}
		succeeds(t, a.Publish(t.Context(), "/f"))
		same(t, c.Client(), "/f", []byte("short"))
		page := httptest.NewRecorder()
		metrics.Handler(slog.Default(), c.Masters[0].Metrics).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		for _, want := range []string{"\ngoosefs_sessions_rival_cuts_total 1\n", "\ngoosefs_sessions_rival_cut_bytes_total 11\n"} {
			if !strings.Contains(page.Body.String(), want) {
				t.Errorf("with fsync: %t, the metrics lack %q", syncs, want)
			}
		}
	}
}
