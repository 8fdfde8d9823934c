package object

import (
	"context"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// Sweep gives up the uploads below the mount that were begun longer ago than age, and than the mount's own CleanAge, and never
// completed. The store keeps and charges their parts until then. It does not tell which program began them, so nothing is
// given up unless the mount has a CleanAge.
func (u *UFS) Sweep(ctx context.Context, age time.Duration) (gone int, err error) {
	const op = "sweep"
	if u.opt.CleanAge <= 0 {
		return 0, nil
	}
	before := time.Now().Add(-max(age, u.opt.CleanAge))
	var old []minio.ObjectMultipartInfo
	err = u.do(ctx, op, "", func(ctx context.Context, _ *call) error {
		old = old[:0]
		for upload := range u.store.ListIncompleteUploads(ctx, u.opt.Bucket, u.prefix, true) {
			if upload.Err != nil {
				return upload.Err
			}
			if upload.Initiated.Before(before) {
				old = append(old, upload)
			}
		}
		return ctx.Err()
	})
	if err != nil {
		return 0, err
	}
	for _, upload := range old {
		if err := u.forget(ctx, strings.TrimPrefix(upload.Key, u.prefix), upload.UploadID); err != nil {
			return gone, err
		}
		gone++
	}
	return gone, nil
}
