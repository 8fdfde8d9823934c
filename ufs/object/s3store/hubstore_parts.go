package s3store

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// An object in the hub has no token by which its writer could know it after an answer that was lost. So the ETag of a part, as callers get
// it, also has the part's length and MD5, and such an object is known by its bytes.

// PutPart implements [store.Store].
func (s *HubStore) PutPart(ctx context.Context, to store.Upload, number int, data store.Payload) (store.Part, error) {
	part, err := s.Store.PutPart(ctx, to, number, data)
	part.ETag = fmt.Sprintf("%s %d %s", part.ETag, data.Size, data.MD5)
	return part, err
}

// Commit implements [store.Store].
func (s *HubStore) Commit(ctx context.Context, upload store.Upload, parts []store.Part, c store.Condition) (store.Object, error) {
	parts = slices.Clone(parts)
	for i := range parts {
		parts[i].ETag, _, _ = strings.Cut(parts[i].ETag, " ")
	}
	return s.Store.Commit(ctx, upload, parts, c)
}

// IsMadeOf implements [store.PartMatcher].
func (s *HubStore) IsMadeOf(ctx context.Context, o store.Object, parts []store.Part) (bool, error) {
	body, err := s.Get(ctx, store.Ref{Key: o.Key}, store.Range{})
	if ufs.Errno(err) == syscall.ENOENT {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer body.Close()
	left := o.Size
	for _, part := range parts {
		var (
			etag, sum string
			size      int64
		)
		if _, err := fmt.Sscan(part.ETag, &etag, &size, &sum); err != nil || size > left || body.Object.ETag != o.ETag {
			return false, nil
		}
		hash := md5.New()
		if _, err := io.CopyN(hash, body, size); err != nil {
			return false, err
		}
		if left -= size; base64.StdEncoding.EncodeToString(hash.Sum(nil)) != sum {
			return false, nil
		}
	}
	return left == 0, nil
}
