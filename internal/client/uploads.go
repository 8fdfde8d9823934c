package client

import (
	"context"
	"strings"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// Upload is a multipart upload that is under way.
type Upload struct {
	Path, Owner string
	Bytes       int64         // of its parts
	Idle        time.Duration // since the last of them
}

// Uploads lists the caller's multipart uploads; a superuser gets all.
func (f *FS) Uploads(ctx context.Context) (all []Upload, err error) {
	for req := (&clusterpb.ListMultipartsRequest{Path: "/", Limit: 1000, Sizes: true}); ; {
		page, err := f.ListMultiparts(ctx, req)
		for _, u := range page.GetUploads() {
			all = append(all, Upload{u.GetPath(), u.GetOwner(), u.GetBytes(), time.Duration(u.GetIdleMs()) * time.Millisecond})
			req.AfterKey, req.AfterUpload = strings.TrimPrefix(u.GetPath(), "/"), u.GetId()
		}
		if err != nil || !page.GetTruncated() {
			return all, err
		}
	}
}
