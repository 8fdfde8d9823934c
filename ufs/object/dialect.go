package object

import (
	"context"
	"net/http"
	"strings"
	"syscall"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

// A Dialect translates for a store whose headers are not S3's. Its methods are called concurrently.
type Dialect interface {
	// Request changes the headers of a request, before it is signed. With [Options.Forbids], it gets [Forbid] to translate.
	Request(*http.Request) error
	// Answer changes the headers of an answer.
	Answer(*http.Response)
}

// Forbid is the header by which a request says that it must not replace an object.
const Forbid = "X-Cos-Forbid-Overwrite"

// singleRemovals is how many keys are removed at once where each takes a request.
const singleRemovals = 16

// removeEach is removeBatch for a store without that call.
func (u *UFS) removeEach(ctx context.Context, op string, keys []minio.ObjectInfo) []error {
	errs := make([]error, len(keys))
	var group errgroup.Group
	group.SetLimit(singleRemovals)
	for i, o := range keys {
		group.Go(func() error {
			errs[i] = u.remove(ctx, op, strings.TrimPrefix(o.Key, u.prefix))
			if ufs.Errno(errs[i]) == syscall.ENOENT {
				errs[i] = nil
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return errs
}
