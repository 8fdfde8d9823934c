package objects

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// stalledShare is the part of the time after which an upload is aborted, from which on it gives way: 15 minutes of a day.
const stalledShare = 96

// multiparts yields the uploads whose paths have a prefix, from behind one on.
func multiparts(store *metastore.Store, prefix string, after metastore.Multipart) iter.Seq[metastore.Multipart] {
	return func(yield func(metastore.Multipart) bool) {
		for full := true; full; {
			page := store.Multiparts(prefix, after.Path, after.ID, maxListed)
			for _, after = range page {
				if !yield(after) {
					return
				}
			}
			full = len(page) == maxListed
		}
	}
}

// bytesOf is how much of the cache an upload holds.
func bytesOf(store *metastore.Store, u metastore.Multipart) (bytes int64) {
	for _, p := range store.UploadedParts(u.ID, 0, metastore.MaxPartNumber) {
		if store.Cached(p.ID) {
			bytes += p.Length
		}
	}
	return bytes
}

// idleUpload is an upload that has got no part for a while.
type idleUpload struct {
	metastore.Multipart
	idle  time.Duration
	bytes int64
}

// chooseAborted returns the uploads that are idle for longer than limit. While more than half of the cache cannot be evicted, it adds the
// others that hold bytes, the longest idle first.
func chooseAborted(stalled []idleUpload, limit time.Duration, workers []*clusterpb.WorkerStatus) (aborted []idleUpload) {
	room := roomOf(workers)
	excess := room.kept - room.capacity/2
	for _, u := range slices.SortedFunc(slices.Values(stalled), func(a, b idleUpload) int { return cmp.Compare(b.idle, a.idle) }) {
		if u.idle > limit || excess > 0 && u.bytes > 0 {
			aborted, excess = append(aborted, u), excess-u.bytes
		}
	}
	return aborted
}

// Collect aborts the uploads that their clients have abandoned, until ctx ends. Their parts would fill the cache.
func (s *Service) Collect(ctx context.Context) {
	limit := s.abandonedAfter
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(limit / stalledShare / 4):
		}
		var stalled []idleUpload
		for u := range multiparts(s.core.Store, "/", metastore.Multipart{}) {
			if idle := s.core.Now().Sub(time.UnixMilli(u.Touched)); idle > limit/stalledShare {
				stalled = append(stalled, idleUpload{u, idle, bytesOf(s.core.Store, u)})
			}
		}
		for _, u := range chooseAborted(stalled, limit, s.core.Workers.Status(s.core.Now())) {
			if _, err := s.core.ProposeReserved(ctx, metastore.AbortMultipart{Header: s.core.Header(), Path: u.Path, Upload: u.ID, IfTouched: u.Touched}); err == nil {
				s.core.Log.Info("aborted an abandoned multipart upload", "path", u.Path, "user", u.Owner, "idle", u.idle.Round(time.Second), "bytes", u.bytes)
			}
		}
	}
}
