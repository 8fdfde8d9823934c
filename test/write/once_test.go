package write

import (
	"fmt"
	"os"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// bytesWritten is how many bytes this process has passed to write calls. The network of a test's cluster makes none.
func bytesWritten(t *testing.T) (n int64) {
	text, _ := os.ReadFile("/proc/self/io")
	if _, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &n); err != nil {
		t.Skip("the kernel does not count the I/O of processes")
	}
	return n
}

// With the worker on the writer's host, each byte is written once. It runs alone, because it counts for the whole process.
func TestBytesAreWrittenOnce(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 4 * mib, Quota: 128 * mib})
	files := draft.New(c.ClientOn(0), draft.Options{Type: client.MustCache})
	succeeds(t, files.Resume(t.TempDir(), nil))
	defer files.End()
	for _, length := range []int64{3 * mib, 17*mib + 5} {
		path, data, before := fmt.Sprint("/", length), randomBytes(1, length), bytesWritten(t)
		d, err := files.Create(t.Context(), path, 0o644)
		for at := int64(0); at < length && err == nil; at += 300_000 {
			_, err = d.WriteAt(data[at:min(length, at+300_000)], at)
		}
		succeeds(t, err)
		succeeds(t, d.Sync(t.Context(), path))
		if n := bytesWritten(t) - before; n > length*3/2 {
			t.Errorf("%d bytes were written for %d", n, length)
		}
		_, err = d.WriteAt([]byte("header"), 0)
		same(t, c.Client(), path, data) // the worker's file has not changed
		succeeds(t, err, d.Publish(t.Context(), path))
		d.Close()
		copy(data, "header")
		same(t, c.Client(), path, data)
	}
}
