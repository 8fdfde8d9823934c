package write

import (
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/rolestest"

	"google.golang.org/grpc/codes"
)

// A leader of release 0.7 takes no patch before it has heard of all masters. The writer gets the error, and its next try has the bytes.
func TestPatchThatIsNotPossibleYet(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	var refusals atomic.Int32
	refusals.Store(1)
	fs := failing(t, c, clusterpb.Files_Patch_FullMethodName, codes.Unimplemented, &refusals)
	put(t, c.Client(), "/f", []byte("old"), client.CreateOptions{Type: client.CacheThrough})
	f := draft.New(fs, draft.Options{Dir: t.TempDir(), Type: client.CacheThrough}).Open(stat(t, fs, "/f"))
	defer f.Close()
	succeeds(t, writingAt("er", 3)(f))
	wants(t, f.Sync(t.Context(), "/f"), syscall.ENOTSUP, "")
	same(t, c.Client(), "/f", []byte("old"))
	succeeds(t, f.Sync(t.Context(), "/f"))
	same(t, c.Client(), "/f", []byte("older"))
}
