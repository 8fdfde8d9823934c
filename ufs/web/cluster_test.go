package web_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/fstest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// The master finds out that a URL is that of a file, and workers read it, also after its options were replaced.
func TestOneFileInCluster(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil && err != io.EOF {
			t.Fatal(err)
		}
	}
	s := httptest.NewServer(http.FileServerFS(fstest.MapFS{"d/a.iso": {Data: []byte("hello"), ModTime: time.Unix(1e9, 0)}, "d/other": {}}))
	defer s.Close()
	f, ctx := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}).Client(), t.Context()
	must(f.Mount(ctx, "/iso", s.URL+"/d/a.iso", client.MountOptions{}))
	must(f.UpdateMount(ctx, "/iso", client.MountOptions{Shared: true}))
	var names []string
	for info, err := range f.List(ctx, "/iso", client.StatOptions{}) {
		must(err)
		names = append(names, info.Name)
	}
	file, err := f.Open(ctx, "/iso/a.iso")
	must(err)
	defer file.Close()
	got := make([]byte, 5)
	_, err = file.ReadAt(ctx, got, 0)
	if must(err); string(got) != "hello" || len(names) != 1 {
		t.Errorf("read %q, listed %q", got, names)
	}
}
