package s3store

import (
	"cmp"
	"context"

	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

// List implements [store.Store].
func (s *Store) List(ctx context.Context, q store.Query) (store.Page, error) {
	if !s.cfg.ListV1 {
		return s.listPage(ctx, q, minio.ListObjectsOptions{FetchOwner: new(false)})
	}
	q.StartAfter, q.Token = cmp.Or(q.Token, q.StartAfter), ""
	page, err := s.listPage(ctx, q, minio.ListObjectsOptions{UseV1: true})
	if page.More && page.Next == q.StartAfter && len(page.Objects) > 0 { // only common prefixes, and no NextMarker
		page.Next = page.Objects[len(page.Objects)-1].Key
	}
	return page, err
}

// ListVersions implements [store.Store].
func (s *Store) ListVersions(ctx context.Context, q store.Query) (store.Page, error) {
	return s.listPage(ctx, q, minio.ListObjectsOptions{WithVersions: true})
}

// listPage runs a listing of the library for one page. See [cursor].
func (s *Store) listPage(ctx context.Context, q store.Query, options minio.ListObjectsOptions) (store.Page, error) {
	options.Prefix, options.StartAfter, options.Recursive, options.MaxKeys = q.Prefix, q.StartAfter, q.Flat, cmp.Or(q.Limit, store.MaxKeys)
	ctx, c := newCall(ctx)
	listing, stop := context.WithCancel(ctx)
	defer stop()
	c.cursor = &cursor{resume: q.Token, stop: stop, page: store.Page{Objects: q.Buffer[:0]}}
	page := &c.cursor.page
	for o := range s.core.ListObjectsIter(listing, s.cfg.Bucket, options) {
		if page.More {
			break
		}
		if o.Err != nil {
			return store.Page{}, s.classify(c, o.Err)
		}
		page.Objects = append(page.Objects, listedObject(o))
	}
	page.Server = c.server()
	return *page, s.classify(c, ctx.Err())
}

func listedObject(o minio.ObjectInfo) store.Object {
	return store.Object{
		Key: o.Key, ETag: o.ETag, VersionID: o.VersionID, StorageClass: o.StorageClass, Size: o.Size, LastModified: o.LastModified,
		IsLatest: o.IsLatest, IsDeleteMarker: o.IsDeleteMarker,
	}
}

// ListUploads implements [store.UploadLister].
func (s *Store) ListUploads(ctx context.Context, prefix, token string) (store.Page, error) {
	ctx, c := newCall(ctx)
	after := parseToken(token)
	result, err := s.core.ListMultipartUploads(ctx, s.cfg.Bucket, prefix, after.key, after.id, "", 0)
	if err != nil {
		return store.Page{}, s.classify(c, err)
	}
	page := store.Page{More: result.IsTruncated, Next: position{result.NextKeyMarker, result.NextUploadIDMarker}.token(), Server: c.server()}
	for _, upload := range result.Uploads {
		page.Objects = append(page.Objects, store.Object{Key: upload.Key, UploadID: upload.UploadID, LastModified: upload.Initiated})
	}
	return page, nil
}

// Versioning implements [store.Store].
func (s *Store) Versioning(ctx context.Context) (store.Versioning, error) {
	ctx, c := newCall(ctx)
	state, err := s.core.GetBucketVersioning(ctx, s.cfg.Bucket)
	return store.Versioning{Configured: state.Status != "", Enabled: state.Enabled(), Server: c.server()}, s.classify(c, err)
}
