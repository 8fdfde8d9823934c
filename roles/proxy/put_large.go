package proxy

import (
	"context"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// placer asks where the bytes go that are written under an id.
type placer func(ctx context.Context, id int64) (*clusterpb.PartPlace, error)

// placePart is the placer for a part of an upload. Number 0 says that it is the whole object.
func (q *request) placePart(upload int64, number int32, length int64) placer {
	return func(ctx context.Context, id int64) (*clusterpb.PartPlace, error) {
		place, err := q.fs.PlacePart(ctx, &clusterpb.PlacePartRequest{Path: q.path(), Upload: upload, Number: number, Id: id, Length: length})
		if errnoOf(err) == syscall.ENOTSUP { // no under file system takes parts there, so the cache does
			return nil, nil
		}
		return place, err
	}
}

// putLarge puts an object that is too large for the cache, as an upload of one part.
func (q *request) putLarge(b *body, req *clusterpb.PutObjectRequest) (modified time.Time, err error) {
	if req.Upload, err = q.fs.StartMultipart(q.ctx, &clusterpb.StartMultipartRequest{Path: q.path(), Description: req.GetDescription()}); err != nil {
		return modified, err
	}
	lasting := context.WithoutCancel(q.ctx)
	err = q.store(b, q.placePart(req.Upload, 0, b.length), func(ctx context.Context, written *clusterpb.NewBytes) error {
		req.Parts = []int64{written.GetId()}
		return q.fs.AddPart(ctx, &clusterpb.AddPartRequest{Path: q.path(), Upload: req.Upload, Number: 1, Bytes: written})
	})
	if err == nil {
		req.Bytes, req.Description = nil, b.describe(req.GetDescription())
		info, failed := q.publish(lasting, req)
		modified, err = info.Modified, failed
	}
	if err != nil {
		aborting, cancel := context.WithTimeout(lasting, q.proxy.options.Timeout)
		defer cancel()
		_ = q.fs.AbortMultipart(aborting, &clusterpb.AbortMultipartRequest{Path: q.path(), Upload: req.Upload}) // or the masters do, a day later
	}
	return modified, err
}
