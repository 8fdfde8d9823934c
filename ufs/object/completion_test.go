package object

import (
	"testing"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// A worker of journal format 7 has left a short file, and the note of a long one, in a directory.
func TestStagedFilesGoWithTheirDirectory(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	u := mountStandIn(t, b, "amazon")
	upload, err := u.Begin(t.Context(), ufstest.Draft("d/long", ""))
	if err != nil {
		t.Fatal(err)
	}
	var h handle
	if err := u.decode("begin", "d/long", upload, &h); err != nil || b.Uploads() != 1 {
		t.Fatalf("%d uploads: %v", b.Uploads(), err)
	}
	b.Put(ufs.Staged("d/short", 1), []byte("x"))
	b.Put(ufs.Staged("d/long", 2), []byte(encode(note{Name: h.Name, Upload: h.Upload})), "X-Amz-Meta-"+lengthKey, "9000000")
	if err := u.Remove(t.Context(), "d"); err != nil || len(b.Keys()) != 0 || b.Uploads() != 0 {
		t.Errorf("the bucket has %q and %d uploads: %v", b.Keys(), b.Uploads(), err)
	}
}
