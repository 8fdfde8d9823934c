package hf

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"goosefs/ufs/link"
)

func TestSpaceIsNotAskedForItsGate(t *testing.T) {
	t.Parallel()
	commit := strings.Repeat("a", 40)
	hub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(r.URL.Query()["expand"], "gated") == strings.HasPrefix(r.URL.Path, "/api/spaces/") {
			answer(http.StatusBadRequest, "")(w, r)
			return
		}
		answer(http.StatusOK, `{"sha":"`+commit+`"}`)(w, r)
	}))
	defer hub.Close()
	for _, uri := range []string{"hf://spaces/o/r", "hf://datasets/o/r", "hf://o/r"} {
		u, err := New(uri, map[string]string{optEndpoint: hub.URL}, link.AddressRule{})
		must(t, err)
		if pinned, err := u.Pin(t.Context()); err != nil || pinned[optCommit] != commit {
			t.Errorf("%s: %v, %v", uri, pinned, err)
		}
		must(t, u.Close())
	}
}
