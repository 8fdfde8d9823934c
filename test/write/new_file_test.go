package write

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// A file shows nothing of the one that had its data file before.
func TestDataFileIsUsedAgain(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	files := draft.New(c.Client(), draft.Options{})
	if err := files.Resume(t.TempDir(), nil); err != nil {
		t.Fatal(err)
	}
	for _, hole := range []int{0, 50} {
		path, data := fmt.Sprint("/f", hole), bytes.Repeat([]byte("x"), 100-hole-hole/2)
		d, err := files.Create(t.Context(), path, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = d.WriteAt(data, int64(hole))
		if err := errors.Join(err, d.Publish(t.Context(), path)); err != nil {
			t.Fatal(err)
		}
		d.Close()
		same(t, c.Client(), path, append(make([]byte, hole), data...))
	}
}

// A marker such as _SUCCESS is in the under file system when it is closed, like other files.
func TestEmptyFileIsWrittenThrough(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	d, err := draft.New(c.Client(), draft.Options{Type: client.CacheThrough}).Create(t.Context(), "/_SUCCESS", 0)
	if err == nil {
		err = d.Publish(t.Context(), "/_SUCCESS")
	}
	if err != nil {
		t.Fatal(err)
	}
	inFolder(t, c, "/_SUCCESS", nil)
}
