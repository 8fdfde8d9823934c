package object

import (
	"context"
	"net/http"
	"syscall"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
)

// head describes one object, metadata included.
func (u *UFS) head(ctx context.Context, op, name string) (o minio.ObjectInfo, err error) {
	err = u.do(ctx, op, name, func(ctx context.Context, c *call) (err error) {
		o, err = u.headOnce(ctx, c, name)
		return err
	})
	return o, err
}

// headOnce makes one attempt. The refusal of a HEAD has no body, and so no code: keys that have expired look like a bad request, or
// like a lack of rights, and so does a throttled KMS. Where it may be that, the GET of one byte tells the reason.
func (u *UFS) headOnce(ctx context.Context, c *call, name string) (minio.ObjectInfo, error) {
	options := minio.StatObjectOptions{ServerSideEncryption: u.ownKey()}
	o, err := u.store.StatObject(ctx, u.opt.Bucket, u.key(name), options)
	status := minio.ToErrorResponse(err).StatusCode
	if c.status != status || status != http.StatusBadRequest && (status != http.StatusForbidden || !c.temporaryKeys) {
		return o, err
	}
	options.Set("Range", "bytes=0-0")
	body, _, _, reason := u.store.GetObject(ctx, u.opt.Bucket, u.key(name), options)
	if reason == nil {
		body.Close()
	} else if c.status != http.StatusRequestedRangeNotSatisfiable { // which is said of an empty object
		return o, reason
	}
	return o, &ufs.Reason{Errno: syscall.EIO, Text: "the store has refused a HEAD, and not the GET after it", Temporary: true}
}
