package mount

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/fstest"

	"goosefs/ufs/web"
)

func TestProbeURLOfOneFile(t *testing.T) {
	s := httptest.NewServer(http.FileServerFS(fstest.MapFS{"d/a.iso": {Data: []byte("\x00hello")}}))
	defer s.Close()
	options := map[string]string{}
	if _, err := (Request{Source: s.URL + "/d/a.iso"}).Probe(t.Context(), options, t.Errorf); err != nil || options[web.FileOption] != "true" {
		t.Errorf("%v, %v", options, err)
	}
}
