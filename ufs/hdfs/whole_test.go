package hdfs_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/ufstest"
	"goosefs/ufs/hdfs"
)

// TestWholeCluster has a client read and write HDFS through masters and a worker.
func TestWholeCluster(t *testing.T) {
	path, given, put, sum := hdfs.Folder(t)
	f := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}).Client()
	ctx, data := t.Context(), ufstest.Bytes(3<<20+7)
	check := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	read := func(name string) {
		t.Helper()
		r, err := f.Open(ctx, name)
		check("open "+name, err)
		defer r.Close()
		got := make([]byte, r.Info().Length)
		if _, err := r.ReadAt(ctx, got, 0); err != nil && err != io.EOF || !bytes.Equal(got, data) {
			t.Errorf("%s: %d bytes, not those that were written; %v", name, len(got), err)
		}
	}
	put("theirs", data)
	check("mount", f.Mount(ctx, "/h", "hdfs://pair"+path, client.MountOptions{Options: given}))
	read("/h/theirs")

	w, err := f.CreateFile(ctx, "/h/dir/ours", client.CreateOptions{Recursive: true, Type: client.Through})
	check("create", err)
	_, err = w.Write(data)
	check("write", err)
	check("close", w.Close())
	whole := fmt.Sprintf("%x", sha256.Sum256(data))
	if sum("dir/ours") != whole {
		t.Error("Hadoop reads something else than was written")
	}
	read("/h/dir/ours")
	check("rename", f.Rename(ctx, "/h/dir", "/h/moved"))
	if sum("moved/ours") != whole {
		t.Error("Hadoop reads something else after the directory was renamed")
	}
	read("/h/moved/ours")
}
