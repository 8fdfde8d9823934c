package object

import (
	"context"
	"strings"
	"time"

	"goosefs/ufs/object/store"
)

// Sweep gives up the uploads below the mount that were begun longer ago than age, and than the mount's own CleanAge, and never
// completed. The store keeps and charges their parts until then. It does not tell which program began them, so nothing is
// given up unless the mount has a CleanAge.
func (u *UFS) Sweep(ctx context.Context, age time.Duration) (gone int, err error) {
	const op = "sweep"
	lister, ok := u.store.(store.UploadLister)
	if !ok || u.opt.CleanAge <= 0 {
		return 0, nil
	}
	before := time.Now().Add(-max(age, u.opt.CleanAge))
	var old []store.Object
	list := func(ctx context.Context, token string) (store.Page, error) {
		return lister.ListUploads(ctx, u.prefix, token)
	}
	for upload, err := range u.entries(ctx, op, "", list) {
		if err != nil {
			return 0, err
		}
		if upload.LastModified.Before(before) {
			old = append(old, upload)
		}
	}
	for _, upload := range old {
		if err := u.forget(ctx, strings.TrimPrefix(upload.Key, u.prefix), upload.UploadID); err != nil {
			return gone, err
		}
		gone++
	}
	return gone, nil
}
