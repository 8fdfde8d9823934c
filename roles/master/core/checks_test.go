package core

import (
	"syscall"
	"testing"

	"goosefs/metastore"
)

func TestWriteGuard(t *testing.T) {
	store, err := metastore.Open(t.TempDir(), metastore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if err, failed := store.Apply(1, [][]byte{metastore.AddMount{Path: "/m", UFS: "mem://m"}.Encode()})[0].(error); failed {
		t.Fatal(err)
	}
	for _, c := range []struct {
		on        bool
		path      string
		recursive bool
		want      syscall.Errno
	}{
		{false, "/m/f", false, 0},
		{true, "/m/f", false, syscall.EROFS},
		{true, "/other", true, 0},
		{true, "/", false, 0},
		{true, "/", true, syscall.EROFS},
	} {
		g := &WriteGuard{on: c.on, store: store}
		if err := g.CheckWritable("write", c.path, c.recursive); metastore.ErrnoOf(err) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
