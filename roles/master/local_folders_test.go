package master

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/metastore"
)

// A leader names the mounts whose folders only another host has.
func TestFolderOfAnotherHost(t *testing.T) {
	store, err := metastore.Open(t.TempDir(), metastore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	here, elsewhere := t.TempDir(), filepath.Join(t.TempDir(), "elsewhere")
	store.Apply(2, [][]byte{
		metastore.AddMount{Path: "/here", UFS: here}.Encode(), metastore.AddMount{Path: "/there", UFS: "file://" + elsewhere}.Encode(),
	})
	var said bytes.Buffer
	log := slog.New(slog.NewTextHandler(&said, nil))
	co := newCore(t, Options{Log: log})
	co.Store = store
	checkLocalFolders(co)
	if text := said.String(); strings.Count(text, "level=WARN") != 1 || !strings.Contains(text, "mount=/there") || !strings.Contains(text, elsewhere) {
		t.Errorf("the log says:\n%s", text)
	}
}
